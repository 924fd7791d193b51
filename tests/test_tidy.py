"""The shape of the code is checked like any other property; a rule that cannot fail is no rule."""

from fnmatch import fnmatch
from pathlib import Path

import pytest
from harness import tidy_rules as rules
from harness.areas import AREAS, areas_of, name_of
from harness.project_files import text_files
from harness.tidy_rules import Module, Offence, Project, Rule

ROOT = Path(__file__).parents[1]

EVERYWHERE: tuple[Rule, ...] = (rules.sizes, rules.names)
PRODUCT: tuple[Rule, ...] = (
    *EVERYWHERE,
    rules.docstring,
    rules.error_numbers,
    rules.repeatable,
    rules.supervised,
    rules.waiting,
    rules.pausing,
    rules.releasing,
    rules.exceptions,
    rules.leftovers,
    rules.imports,
    rules.circles,
    rules.module_state,
    rules.portable,
    rules.log_boundary,
)
# The first pattern that matches a file's path decides.
RULES: tuple[tuple[str, tuple[Rule, ...]], ...] = (
    ("minikafka/*", PRODUCT),
    ("clients/*", PRODUCT),
    ("bench/*", (*EVERYWHERE, rules.docstring, rules.error_numbers, rules.exceptions)),
    ("tests/unit/*/test_*.py", (*EVERYWHERE, rules.honest_tests)),
    ("tests/property/test_*.py", (*EVERYWHERE, rules.honest_tests)),
    ("tests/scenarios/test_*.py", (*EVERYWHERE, rules.honest_tests)),
    ("*", EVERYWHERE),
)

# (file pattern, rule, a part of what is said, why it is right there)
_SUPERVISION = "the connection is what supervises its requests: it answers or closes, and logs"
_PARKED = "the purgatory supervises the requests parked in it: one that fails is told so"
_COMPILED = "what is compiled of a class, once: never changes and belongs to no broker"
_BY_NAME = "message modules load when first used: the start-up budget"
_OPTIONAL = "an optional or costly package, loaded when first needed: the start-up budget"
_NOT_AT_START = "a plain node starts without it: the start-up budget"
_SHARED = "supervision: the failure of one partition is logged and must not stop the others"
_PERIODIC = "supervision: one failure must not end the periodic work for ever"
_ASYNCIO = "what asyncio asks of a loop and of a transport"
_CIRCLE = "a circle that is still to be opened"
_SDK = "one object with all that a program may call"
_ONE_OWNER = "one class owns the log's offsets, and its parts would have to share them"
_UNUSED_PLUGIN = "every pytest run loads the plugin, and pays only for what it uses"
EXCUSED: tuple[tuple[str, Rule, str, str], ...] = (
    ("clients/minikafka_client/admin/client.py", rules.sizes, "Admin", _SDK),
    ("clients/minikafka_client/consumer/consumer.py", rules.sizes, "Consumer", _SDK),
    ("clients/*/consumer/consumer.py", rules.sizes, "__init__", "it only lists the options"),
    (
        "minikafka/server/log/directories/directory_checkpoints.py",
        rules.sizes,
        "DirectoryCheckpoints has",
        "the three rules in its docstring hold across all four files, which most methods change",
    ),
    ("minikafka/server/log/partition_log.py", rules.sizes, "PartitionLog has", _ONE_OWNER),
    ("minikafka/server/log/partition_log.py", rules.sizes, "lines in a file", _ONE_OWNER),
    ("minikafka/sim/*", rules.log_boundary, "segment", "it damages and audits the segments"),
    ("minikafka/testing/node/clock.py", rules.log_boundary, "segment", "it ages the segments"),
    ("*/raft_runtime/inspection.py", rules.log_boundary, "private", "the log is not open yet"),
    ("*/dump_log/segments.py", rules.log_boundary, "private", "it prints a segment file"),
    ("*/storage/repair.py", rules.log_boundary, "segment", "it names the files of a closed log"),
    ("*/pattern_search.py", rules.releasing, "_match_all", "a late cleanup only shrinks a cache"),
    ("minikafka/records/record.py", rules.sizes, "_decode", "a call costs as much as a field"),
    ("minikafka/cli/commands/consume/printing.py", rules.imports, "decoding", _OPTIONAL),
    ("minikafka/cli/commands/produce/command.py", rules.imports, "encoding", _OPTIONAL),
    ("minikafka/cli/connecting/schema_registry.py", rules.imports, "Schema", _OPTIONAL),
    ("minikafka/cli/commands/schemas/command.py", rules.imports, "actions", _OPTIONAL),
    ("minikafka/scripts/connecting.py", rules.imports, "jaas_login", _OPTIONAL),
    ("minikafka/scripts/main.py", rules.imports, "import_module", _OPTIONAL),
    ("clients/minikafka_client/__init__.py", rules.imports, "import_module", _OPTIONAL),
    ("clients/minikafka_client/consumer/bounds.py", rules.imports, "GroupAdmin", _OPTIONAL),
    ("clients/minikafka_client/options/constructor.py", rules.imports, "translate", _OPTIONAL),
    ("clients/minikafka_client/security/settings.py", rules.imports, "Authenticator", _OPTIONAL),
    ("clients/*/security/tokens.py", rules.supervised, "to_thread", "a provider may block"),
    ("clients/*/fetched.py", rules.supervised, "to_thread", "a huge batch would block the loop"),
    ("clients/*/avro_limits.py", rules.supervised, "ThreadPoolExecutor", "it needs a large stack"),
    ("clients/*/blocking/*", rules.supervised, "", "they serve the application's threads"),
    ("minikafka/runtime/threads.py", rules.exceptions, "Exception", "a future passes it on"),
    ("clients/*/blocking/*", rules.exceptions, "Exception", "another thread receives it"),
    ("bench/command_line.py", rules.exceptions, "Exception", "the other suites still run"),
    ("bench/running.py", rules.exceptions, "Exception", "the other scenarios still run"),
    ("minikafka/sim/loop.py", rules.sizes, "SimLoop", _ASYNCIO),
    ("minikafka/runtime/*", rules.repeatable, "", "where time and randomness enter the program"),
    ("minikafka/runtime/*", rules.supervised, "", "the scopes and executors themselves"),
    ("minikafka/runtime/clock.py", rules.waiting, "sleep(0)", "after a jump the loop settles"),
    ("minikafka/runtime/tasks.py", rules.waiting, "sleep(0)", "one turn, for very short slices"),
    ("minikafka/runtime/disk/local_disk.py", rules.imports, "ThreadPoolExecutor", _OPTIONAL),
    ("minikafka/runtime/name_lookups.py", rules.module_state, "_RUNNING", "loops do not share it"),
    ("minikafka/runtime/jobs.py", rules.exceptions, "Exception", "`Job.result` raises it"),
    ("minikafka/runtime/watchdog.py", rules.exceptions, "Exception", _PERIODIC),
    ("minikafka/server/dispatch/dispatcher.py", rules.exceptions, "Exception", _SUPERVISION),
    ("minikafka/server/dispatch/long_responses.py", rules.exceptions, "Exception", _SUPERVISION),
    ("minikafka/server/dispatch/wide_requests.py", rules.exceptions, "Exception", _SUPERVISION),
    ("minikafka/server/dispatch/handlers.py", rules.imports, "import_module", "handlers load late"),
    ("minikafka/server/dispatch/handlers.py", rules.module_state, "_registered", _COMPILED),
    ("minikafka/server/network/exchange.py", rules.exceptions, "Exception", _SUPERVISION),
    ("*/coordinators/runtime/coordinator_context.py", rules.exceptions, "Exception", _SUPERVISION),
    ("minikafka/server/replication/purgatory.py", rules.exceptions, "Exception", _PARKED),
    ("minikafka/server/replication/pending_read.py", rules.exceptions, "Exception", _PARKED),
    ("minikafka/server/replication/follower/fetcher.py", rules.exceptions, "Exception", _SHARED),
    ("minikafka/server/replication/storage/log_flusher.py", rules.exceptions, "Exception", _SHARED),
    (
        "minikafka/server/replication/storage/log_cleaner.py",
        rules.exceptions,
        "Exception",
        _PERIODIC,
    ),
    (
        "minikafka/server/replication/storage/maintenance.py",
        rules.exceptions,
        "Exception",
        _PERIODIC,
    ),
    ("minikafka/cli/commands/start_container/command.py", rules.imports, "inside", _NOT_AT_START),
    ("minikafka/cli/main.py", rules.imports, "", "a tool loads when it is called"),
    ("minikafka/cli/commands/console/starting.py", rules.imports, "ConsoleThread", _OPTIONAL),
    ("minikafka/cli/commands/registry/starting.py", rules.imports, "inside", _OPTIONAL),
    ("minikafka/registry/api/server.py", rules.exceptions, "Exception", _SUPERVISION),
    ("minikafka/registry/api/server.py", rules.supervised, "threads", "the parsers would block"),
    ("minikafka/scripts/admin.py", rules.sizes, "ScriptAdmin", "it inherits those of Admin"),
    ("minikafka/operations/schema_codecs/*", rules.imports, "inside", _OPTIONAL),
    ("clients/*/schema_registry/protobuf_files.py", rules.imports, "import_module", _OPTIONAL),
    ("minikafka/registry/formats/parsing.py", rules.imports, "import_module", _OPTIONAL),
    ("minikafka/commands.py", rules.imports, "main import main", "Ctrl-C may come during imports"),
    ("minikafka/sim/*", rules.supervised, "", "it is the loop itself"),
    ("minikafka/sim/__main__.py", rules.repeatable, "perf_counter", "how fast seeds really run"),
    ("minikafka/sim/__main__.py", rules.repeatable, "secrets.", "a search starts at a new seed"),
    ("minikafka/sim/search.py", rules.repeatable, "process_time", "what a seed really costs"),
    ("minikafka/sim/services/sandbox.py", rules.repeatable, "random.", "it seeds the module"),
    ("minikafka/experiments/lab/meters.py", rules.repeatable, "time.", "it measures real time"),
    ("minikafka/scripts/*_perf_test.py", rules.repeatable, "time.", "they measure real time"),
    ("minikafka/experiments/lab/tls.py", rules.imports, "Authority", _OPTIONAL),
    ("minikafka/experiments/report/files.py", rules.imports, "charts", _OPTIONAL),
    ("minikafka/sim/*", rules.exceptions, "Exception", "the loop outlives what runs on it"),
    ("minikafka/server/node/main.py", rules.imports, "run_command", "it prepares for the imports"),
    ("minikafka/server/node/broker.py", rules.imports, "MetricsEndpoint", _OPTIONAL),
    ("minikafka/server/node/process.py", rules.imports, "notifying_systemd", _OPTIONAL),
    ("minikafka/server/node/log_output.py", rules.imports, "json", _OPTIONAL),
    ("minikafka/server/node/banner.py", rules.imports, "json", _OPTIONAL),
    ("minikafka/server/raft_core/election_state.py", rules.imports, "json", _OPTIONAL),
    ("minikafka/server/node/command.py", rules.imports, "TemporaryDirectory", _OPTIONAL),
    ("minikafka/server/node/command.py", rules.imports, "format_if_empty", _OPTIONAL),
    ("minikafka/server/node/co*.py", rules.imports, "node.container", _NOT_AT_START),
    ("minikafka/server/node/broker.py", rules.imports, "provision", _NOT_AT_START),
    ("minikafka/server/*/quorum_controller.py", rules.imports, "quota_hosts", _NOT_AT_START),
    ("minikafka/testing/http_api.py", rules.repeatable, "time.", "clients send in real time"),
    ("minikafka/testing/client_loop.py", rules.supervised, "threads", "a loop beside the test's"),
    ("minikafka/testing/client_hooks.py", rules.supervised, "threads", "a hook may block"),
    ("tests/testing/test_clients.py", rules.sizes, "Topics", "it inherits those of Admin"),
    ("minikafka/testing/client_types.py", rules.supervised, "futures", "they wait for that loop"),
    ("minikafka/testing/other_tools.py", rules.imports, "import_module", "past their patches"),
    ("minikafka/testing/security/client_settings.py", rules.imports, "import_module", _OPTIONAL),
    ("minikafka/testing/running.py", rules.module_state, "RUNNING", "it is about the process"),
    ("minikafka/testing/__init__.py", rules.imports, "import_module", _UNUSED_PLUGIN),
    ("minikafka/testing/plugin.py", rules.imports, "inside", _UNUSED_PLUGIN),
    ("minikafka/testing/node/coordinators.py", rules.imports, "GroupShard", "with the first group"),
    ("minikafka/testing/node/group_shard.py", rules.imports, "ShareGroup", "with the first queue"),
    ("minikafka/testing/node/queues.py", rules.imports, "ShareShard", "with the first queue"),
    ("minikafka/testing/node/request_faults.py", rules.imports, "inside", "with the first queue"),
    ("minikafka/testing/node/main.py", rules.exceptions, "Exception", "raised in the test"),
    ("minikafka/runtime/event_loop.py", rules.imports, "uvloop", _OPTIONAL),
    ("minikafka/runtime/children/*", rules.imports, "import_module", "each child loads its own"),
    ("minikafka/runtime/unpatched.py", rules.imports, "import_module", "past the tools' patches"),
    ("minikafka/runtime/parent.py", rules.imports, "PipeWatch", _NOT_AT_START),
    ("minikafka/runtime/*", rules.portable, "", "it is the platform layer"),
    ("minikafka/experiments/*", rules.portable, "", "they measure the operating system itself"),
    (
        "minikafka/server/node/process.py",
        rules.supervised,
        ".create_task",
        "the start itself: awaited",
    ),
    (
        "minikafka/server/coordinators/group_service.py",
        rules.imports,
        "Shard",
        "with the first group",
    ),
    (
        "minikafka/server/coordinators/share_service.py",
        rules.imports,
        "Shard",
        "with the first queue",
    ),
    (
        "minikafka/server/broker_services/node_services.py",
        rules.imports,
        "broker_services.share",
        "with the first queue",
    ),
    (
        "minikafka/server/coordinators/group/kinds.py",
        rules.imports,
        "Group",
        "with the first of its kind",
    ),
    ("minikafka/protocol/apis.py", rules.imports, "import_module", _BY_NAME),
    ("minikafka/protocol/catalogue.py", rules.imports, "import_module", _BY_NAME),
    ("minikafka/protocol/*_records.py", rules.imports, "import_module", _BY_NAME),
    ("minikafka/protocol/codec.py", rules.module_state, "", _COMPILED),
    ("minikafka/protocol/schema.py", rules.module_state, "_fields", _COMPILED),
    ("minikafka/protocol/source.py", rules.module_state, "_structs", _COMPILED),
    ("minikafka/records/compression.py", rules.imports, "", _OPTIONAL),
    ("minikafka/records/crc.py", rules.imports, "inside", _OPTIONAL),
    ("minikafka/runtime/disk/open_files.py", rules.imports, "Writeback", "once a log has grown"),
    ("minikafka/runtime/system/posix.py", rules.imports, "ctypes", "only macOS needs it"),
    ("minikafka/runtime/disk/preallocation.py", rules.imports, "ctypes", "once a log is large"),
    ("minikafka/runtime/disk/write_errors.py", rules.imports, "ctypes", _NOT_AT_START),
    ("minikafka/runtime/disk/page_cache.py", rules.imports, "inside", _NOT_AT_START),
    ("minikafka/*disk*.py", rules.sizes, "Disk has", "it implements all of Disk"),
    ("minikafka/runtime/late_imports.py", rules.imports, "import_module", "what it is for"),
    ("minikafka/server/security/node.py", rules.imports, "NodeSasl", _OPTIONAL),
    ("minikafka/server/security/sasl/node*.py", rules.imports, "", _OPTIONAL),
    ("minikafka/server/security/node.py", rules.imports, "SslFactory", _OPTIONAL),
    ("minikafka/server/security/tls/pkcs12.py", rules.imports, "cryptography", _OPTIONAL),
    ("minikafka/server/settings/broker.py", rules.imports, "difflib", _OPTIONAL),
    ("*/broker_services/node_services.py", rules.imports, "standard_authorizer", _NOT_AT_START),
    ("minikafka/runtime/pem_files.py", rules.imports, "memory_files", _OPTIONAL),
    ("*/directories/ballast.py", rules.imports, "hashlib", _NOT_AT_START),
    ("*/controller_core/commands.py", rules.imports, "DECIDERS", _NOT_AT_START),
    ("*/coordinators/transaction_service.py", rules.imports, "coordinator_shard", _NOT_AT_START),
    ("*/replication/follower/fetcher_manager.py", rules.imports, "ReplicaFetcher", _NOT_AT_START),
    ("*/replication/repair/replica_repairs.py", rules.imports, "LeaderCopy", _NOT_AT_START),
    ("*/replication/repair/replica_repairs.py", rules.imports, "PeerReports", _NOT_AT_START),
    ("*/replication/storage/log_cleaner.py", rules.imports, "compaction", _NOT_AT_START),
)


def rules_for(path: str) -> tuple[Rule, ...]:
    return next(applied for pattern, applied in RULES if fnmatch(path, pattern))


def found_in(module: Module) -> list[tuple[Rule, Offence]]:
    """All that the file's rules find, excused or not."""
    return [(rule, offence) for rule in rules_for(module.path) for offence in rule(module)]


def unexcused(path: str, found: list[tuple[Rule, Offence]]) -> list[str]:
    return [
        f"{path}:{line}: {text}"
        for rule, (line, text) in found
        if not any(
            rule is excused_rule and fnmatch(path, pattern) and part in text
            for pattern, excused_rule, part, _reason in EXCUSED
        )
    ]


def offences(module: Module) -> list[str]:
    return unexcused(module.path, found_in(module))


@pytest.fixture(scope="module")
def found() -> dict[str, list[tuple[Rule, Offence]]]:
    """What the rules find in every file, each parsed once."""
    sources = {path: text for path, text in text_files() if path.endswith(".py")}
    project = Project(sources)
    return {path: found_in(project.module(path)) for path in sources}


def test_the_code_keeps_its_rules(found: dict[str, list[tuple[Rule, Offence]]]) -> None:
    assert {"minikafka/__init__.py", "tests/test_tidy.py"} <= found.keys()
    offences = [each for path, whole in found.items() for each in unexcused(path, whole)]
    assert not offences, "\n".join(offences)


def test_nothing_names_a_private_place() -> None:
    found = [
        f"{name}:{line}: {what}"
        for name, text in text_files()
        for line, what in rules.private_names(text)
    ]
    assert found == []


def test_the_areas_cover_all_tests(pytestconfig: pytest.Config) -> None:
    suites = [ROOT / suite for suite in pytestconfig.getini("testpaths")]
    files = [path for suite in suites for path in suite.rglob("test_*.py")]
    uncovered = [str(path.relative_to(ROOT)) for path in files if not areas_of(path)]
    assert not uncovered, "name these files after an area of tests/harness/areas.py"
    names = [name_of(path) for path in files]
    patterns = " ".join(AREAS.values()).split()
    unused = [each for each in patterns if not any(fnmatch(name, each) for name in names)]
    assert not unused, "these patterns match no test"


def test_every_excuse_is_still_needed(found: dict[str, list[tuple[Rule, Offence]]]) -> None:
    """An excuse for something that is no longer there would cover the next mistake."""
    unneeded = []
    for pattern, rule, part, reason in EXCUSED:
        assert reason
        needed = any(
            broken is rule and part in text
            for path, whole in found.items()
            if fnmatch(path, pattern)
            for broken, (_, text) in whole
        )
        if not needed:
            unneeded.append(f"{pattern} no longer needs to be excused from {rule.__name__} {part}")
    assert not unneeded, "\n".join(unneeded)


PLANTED = {
    "a file of 601 lines": "'''doc'''\n" + "\n" * 601,
    "a function of 71 lines": "'''doc'''\ndef f():\n" + "    pass\n" * 70,
    "a class of 26 methods": "'''doc'''\nclass C:\n"
    + "".join(f"    def f{n}(self): pass\n" for n in range(26)),
    "no docstring": "x = 1\n",
    "an error number": "'''Raises `KafkaError`: 3, 6.'''\n",
    "an error number in a sentence": "'''doc'''\ndef f():\n    '''It fails with 14.'''\n",
    "an error number beside its name": "'''Return NOT_CONTROLLER (41).'''\n",
    "wall time": "'''doc'''\nimport time\nx = time.time()\n",
    "monotonic time under another name": "'''doc'''\nfrom time import monotonic as m\nx = m()\n",
    "a clock handed on, not called": "'''doc'''\nimport time as t\nclock = t.perf_counter\n",
    "the date": "'''doc'''\nfrom datetime import datetime\nx = datetime.now()\n",
    "module random": "'''doc'''\nimport random\nx = random.choice([1])\n",
    "a random uuid": "'''doc'''\nimport uuid\nx = uuid.uuid4()\n",
    "bytes of the system": "'''doc'''\nimport os\nx = os.urandom(4)\n",
    "a secret": "'''doc'''\nfrom secrets import token_hex\nx = token_hex()\n",
    "a bare task": "'''doc'''\nimport asyncio\nx = asyncio.create_task(f())\n",
    "a task of the loop": "'''doc'''\ndef f(loop):\n    loop.create_task(g())\n",
    "a thread": "'''doc'''\nimport threading\nthreading.Thread(target=f)\n",
    "wait_for": "'''doc'''\nimport asyncio\nx = asyncio.wait_for\n",
    "sleep(0)": "'''doc'''\nfrom asyncio import sleep\nasync def f(): await sleep(0)\n",
    "a loop over steps": "'''doc'''\ndef f() -> Steps[None]: yield\nfor _ in f(): pass\n",
    "a single step": "'''doc'''\ndef f(work: Steps[int]):\n    rest = work\n    next(rest)\n",
    "the result of steps": "'''doc'''\ntry:\n    f()\nexcept StopIteration:\n    pass\n",
    "a generator with an open file": "'''doc'''\ndef f():\n    with g() as x:\n        yield x\n",
    "a generator with a finally": "'''doc'''\ndef f():\n  try:\n    yield\n  finally:\n    g()\n",
    "a finalizer": "'''doc'''\nclass C:\n    def __del__(self): pass\n",
    "a kept traceback": "'''doc'''\ntry:\n    f()\nexcept KafkaError as e:\n    g((1, e))\n",
    "a batch without limits": "'''doc'''\nfrom minikafka.records import record\n"
    "x = record.decode_records(b)\n",
    "a bare except": "'''doc'''\ntry:\n    f()\nexcept:\n    pass\n",
    "except Exception": "'''doc'''\ntry:\n    f()\nexcept (OSError, Exception):\n    pass\n",
    "suppress(Exception)": "'''doc'''\nimport contextlib as c\nx = c.suppress(Exception)\n",
    "a hidden import": "'''doc'''\ndef f():\n    import json\n",
    "a hidden load": "'''doc'''\nimport importlib\nx = importlib.import_module('json')\n",
    "a registry": "'''doc'''\nhandlers: dict[str, int] = {}\n",
    "a queue": "'''doc'''\nimport collections\nQUEUE = collections.deque()\n",
    "a platform check": "'''doc'''\nimport sys\nx = sys.platform == 'win32'\n",
    "a probe for a system call": "'''doc'''\nimport os\nx = hasattr(os, 'pread')\n",
    "a module of one platform": "'''doc'''\nfrom fcntl import flock\n",
    "an offset assigned from outside": "'''doc'''\ndef f(log):\n    log.recovery_point = 0\n",
    "a global": "'''doc'''\ndef f():\n    global x\n    x = 1\n",
}
#: what only two files together show; the rules are asked about the second
PLANTED_IN_TWO = {
    "a class that inherits half of its 30 methods": (
        "'''doc'''\nclass Half:\n" + "".join(f"    def a{n}(self): pass\n" for n in range(15)),
        "'''doc'''\nfrom minikafka.server.log.first import Half\nclass Whole(Half):\n"
        + "".join(f"    def b{n}(self): pass\n" for n in range(15)),
    ),
    "two files that import each other, one of them for a type": (
        "'''doc'''\nfrom typing import TYPE_CHECKING\n"
        "if TYPE_CHECKING:\n    from minikafka.server.log.second import C\n",
        "'''doc'''\nimport minikafka.server.log.first\nclass C: pass\n",
    ),
}
INNOCENT = """'''doc'''
import asyncio
import random
from collections.abc import Mapping
from contextlib import suppress

TABLE = {"a": 1}
NAMES = frozenset({"a"})
NOTHING: Mapping[str, str] = {}


class C:
    async def f(self, source: random.Random, now_ms: int) -> float:
        '''Raises `NOT_CONTROLLER` in version 3, or fails with 10,000 records after 30 s.'''
        async with asyncio.timeout(1):
            try:
                await self.wait(asyncio.get_running_loop().time())
            except BaseException:
                self.close()
                raise
            with suppress(OSError):
                return source.random()
"""


def alone(path: str, source: str) -> Module:
    return Project({path: source}).module(path)


@pytest.mark.parametrize("what", PLANTED)
def test_the_rules_find_what_was_planted(what: str) -> None:
    assert offences(alone("minikafka/server/log/planted.py", PLANTED[what])) != []


@pytest.mark.parametrize(
    "line",
    [
        "size = partition.log.segments.active.size",
        "file = found.segment.open_file()",
        "from minikafka.server.log.segments.indexing import find_offset",
    ],
)
def test_only_the_log_may_use_its_segments(line: str) -> None:
    source = f"'''doc'''\n{line}\n"
    assert offences(alone("minikafka/server/replication/planted.py", source)) != []
    assert offences(alone("minikafka/server/log/planted.py", source)) == []


def test_private_methods_do_not_count_toward_the_limit() -> None:
    source = PLANTED["a class of 26 methods"].replace("def f0", "def _f0")
    assert offences(alone("minikafka/server/log/planted.py", source)) == []


@pytest.mark.parametrize("what", PLANTED_IN_TWO)
def test_the_rules_see_what_one_file_takes_from_another(what: str) -> None:
    first, second = PLANTED_IN_TWO[what]
    both = Project(
        {"minikafka/server/log/first.py": first, "minikafka/server/log/second.py": second}
    )
    assert offences(both.module("minikafka/server/log/second.py")) != []
    assert offences(alone("minikafka/server/log/second.py", second)) == []


def test_shapeless_names_are_found() -> None:
    for path in (
        "minikafka/server/api/utils.py",
        "bench/base.py",
        "minikafka/log_helpers/index.py",
    ):
        assert offences(alone(path, "'''doc'''\n")) != []


def test_mocks_and_sleeps_in_unit_tests_are_found() -> None:
    for line in ("from unittest.mock import Mock\nMock()", "import time\ntime.sleep(1)"):
        assert offences(alone("tests/unit/log/test_x.py", line)) != []


def test_private_places_are_found() -> None:
    for text in ("see /wo" + "rk/x", "in ../.lib" + "rary"):
        assert list(rules.private_names(text)) != []
    assert list(rules.private_names("a framework/ and net/work/ and standard.libraries")) == []


def test_code_that_keeps_the_rules_passes() -> None:
    assert offences(alone("minikafka/server/api/innocent.py", INNOCENT)) == []
