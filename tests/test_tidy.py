"""Applies the style rules that ruff lacks, and shows that each rule can fail."""

import subprocess
import sysconfig
from collections.abc import Iterator
from fnmatch import fnmatch
from pathlib import Path

import pytest
from harness import tidy_rules as rules
from harness.areas import AREAS, areas_of, name_of
from harness.project_files import text_files
from harness.selection import OWN_TARGETS
from harness.tidy_cache import CHECKER, Found, find_offences
from harness.tidy_rules import Module, Offence, Project, Rule

ROOT = Path(__file__).parents[1]
RUFF = str(Path(sysconfig.get_path("scripts"), "ruff"))

EVERYWHERE: tuple[Rule, ...] = (rules.sizes, rules.names, rules.explained)
PRODUCT: tuple[Rule, ...] = (
    *EVERYWHERE,
    rules.error_numbers,
    rules.supervised,
    rules.waiting,
    rules.pausing,
    rules.releasing,
    rules.suppressing,
    rules.hidden_imports,
    rules.leftovers,
    rules.circles,
    rules.module_state,
    rules.portable,
    rules.log_boundary,
)
# The first pattern that matches a file's path decides.
RULES: tuple[tuple[str, tuple[Rule, ...]], ...] = (
    ("minikafka/*", (*PRODUCT, rules.absence)),
    ("clients/*", PRODUCT),
    ("bench/*", (*EVERYWHERE, rules.error_numbers, rules.suppressing)),
    ("tests/unit/*test_*.py", (*EVERYWHERE, rules.mocks, rules.sleeps)),
    ("tests/property/test_*.py", (*EVERYWHERE, rules.mocks, rules.sleeps)),
    ("tests/scenarios/*/test_*.py", (*EVERYWHERE, rules.mocks, rules.sleeps)),
    ("tests/*/test_*.py", (*EVERYWHERE, rules.mocks)),
    ("*", EVERYWHERE),
)

# (file pattern, rule, a part of what is said, why it is right there)
_COMPILED = "what is compiled of a class, once: never changes and belongs to no broker"
_ASYNCIO = "what asyncio asks of a loop and of a transport"
_SDK = "one object with all that a program may call"
_ONE_OWNER = "one class owns the log's offsets, and its parts would have to share them"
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
    ("*/for_kafka/replicas.py", rules.log_boundary, "private", "it only lists the files of a log"),
    ("*/storage/repair.py", rules.log_boundary, "segment", "it names the files of a closed log"),
    ("*/pattern_search.py", rules.releasing, "_match_all", "a late cleanup only shrinks a cache"),
    ("*/space_monitor.py", rules.absence, "_ballast", "it asks a `Disk`, which raises its errors"),
    ("*/runtime/late_imports.py", rules.absence, "entry.is_dir", "`DirEntry` raises its errors"),
    ("minikafka/extras.py", rules.absence, "F_OK", "the answer only chooses the words of a hint"),
    ("*/node/volumes.py", rules.absence, "F_OK", "it looks for the path that the user cannot use"),
    ("*/observing/host.py", rules.absence, "F_OK", "it looks for the nearest visible parent"),
    ("*/node/image_secrets.py", rules.absence, "F_OK", "an error could show a misplaced password"),
    ("minikafka/records/record.py", rules.sizes, "_decode", "a call costs as much as a field"),
    ("*/records/boundaries.py", rules.sizes, "walk_records", "a call costs as much as a field"),
    ("minikafka/sim/loop.py", rules.sizes, "SimLoop", _ASYNCIO),
    ("minikafka/sim/mount.py", rules.sizes, "Mount has", "it implements the `Disk` interface"),
    ("minikafka/runtime/*", rules.supervised, "", "the scopes and executors themselves"),
    ("minikafka/runtime/clock.py", rules.waiting, "sleep(0)", "after a jump the loop settles"),
    ("minikafka/runtime/tasks.py", rules.waiting, "sleep(0)", "one turn, for very short slices"),
    ("minikafka/runtime/name_lookups.py", rules.module_state, "_RUNNING", "loops do not share it"),
    ("minikafka/server/dispatch/handlers.py", rules.module_state, "_registered", _COMPILED),
    ("*/registry/api/server.py", rules.supervised, "run_in_executor", "the parsers would block"),
    ("minikafka/scripts/admin.py", rules.sizes, "ScriptAdmin", "it inherits those of Admin"),
    (
        "minikafka/testing/client_drivers.py",
        rules.sizes,
        "KitOutbox",
        "it inherits those of Outbox",
    ),
    ("minikafka/sim/*", rules.supervised, "", "it is the loop itself"),
    ("tests/testing/test_clients.py", rules.sizes, "Topics", "it inherits those of Admin"),
    ("minikafka/testing/running.py", rules.module_state, "RUNNING", "it is about the process"),
    ("minikafka/runtime/*", rules.portable, "", "it is the platform layer"),
    ("minikafka/experiments/*", rules.portable, "", "they measure the operating system itself"),
    (
        "minikafka/server/node/process.py",
        rules.supervised,
        ".create_task",
        "the start itself: awaited",
    ),
    ("minikafka/protocol/codec.py", rules.module_state, "", _COMPILED),
    ("minikafka/protocol/schema.py", rules.module_state, "_fields", _COMPILED),
    ("minikafka/protocol/source.py", rules.module_state, "_structs", _COMPILED),
    ("*", rules.sizes, "Disk has", "it implements all of Disk"),
    ("tests/scenarios/*", rules.sleeps, "asyncio.sleep", "their time is simulated"),
    ("*/sdk/test_sdk_workers.py", rules.mocks, "", "users must be able to mock the consumer"),
    ("*/client/test_introspection.py", rules.mocks, "", "users must be able to mock the clients"),
    ("*/blocking/process.py", rules.waiting, "__del__", "nothing else follows a late exit handler"),
)


def rules_for(path: str) -> tuple[Rule, ...]:
    return next(applied for pattern, applied in RULES if fnmatch(path, pattern))


def found_in(module: Module) -> Found:
    """All that the file's rules find, excused or not."""
    return [(rule, offence) for rule in rules_for(module.path) for offence in rule(module)]


def unexcused(path: str, found: Found) -> list[str]:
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
def found(pytestconfig: pytest.Config) -> dict[str, Found]:
    """What the rules find in every file. `pytest --cache-clear` checks all files again."""
    sources = {path: text for path, text in text_files() if path.endswith(".py")}
    return find_offences(sources, rules_for, pytestconfig.cache.mkdir("tidy") / "offences")


def test_the_code_keeps_its_rules(found: dict[str, Found]) -> None:
    assert {"minikafka/__init__.py", "tests/test_tidy.py"} <= found.keys()
    offences = [each for path, whole in found.items() for each in unexcused(path, whole)]
    assert not offences, "\n".join(offences)


def test_every_pattern_decides_for_some_file(found: dict[str, Found]) -> None:
    patterns = [pattern for pattern, _ in RULES]
    used = {next(each for each in patterns if fnmatch(path, each)) for path in found}
    assert used == set(patterns)


def test_the_areas_cover_all_tests() -> None:
    suites = [suite for suite in (ROOT / "tests").iterdir() if suite.name not in OWN_TARGETS]
    files = [path for suite in suites for path in suite.rglob("test_*.py")]
    uncovered = [str(path.relative_to(ROOT)) for path in files if not areas_of(path)]
    assert not uncovered, "name these files after an area of tests/harness/areas.py"
    names = [name_of(path) for path in files]
    patterns = " ".join(AREAS.values()).split()
    unused = [each for each in patterns if not any(fnmatch(name, each) for name in names)]
    assert not unused, "these patterns match no test"


def test_every_excuse_is_still_needed(found: dict[str, Found]) -> None:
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
    "an error number": "'''Raises `KafkaError`: 3, 6.'''\n",
    "an error number in a sentence": "'''doc'''\ndef f():\n    '''It fails with 14.'''\n",
    "an error number beside its name": "'''Return NOT_CONTROLLER (41).'''\n",
    "a task of the loop": "'''doc'''\ndef f(loop):\n    loop.create_task(g())\n",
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
    "a logged Exception": "'''doc'''\ntry:\n    f()\nexcept Exception:\n    log.exception('')\n",
    "__import__": "'''doc'''\nx = __import__('json')\n",
    "suppress(Exception)": "'''doc'''\nimport contextlib as c\nx = c.suppress(Exception)\n",
    "Path.exists": "'''doc'''\nx = path.exists()\n",
    "Path.is_dir, handed on": "'''doc'''\nfrom pathlib import Path\nx = filter(Path.is_dir, y)\n",
    "os.path.isfile": "'''doc'''\nimport os\nx = os.path.isfile(y)\n",
    "os.access": "'''doc'''\nimport os\nx = os.access(y, os.F_OK)\n",
    "a noqa without a reason": "'''doc'''\nimport os  # noqa: F401\n",
    "a registry": "'''doc'''\nhandlers: dict[str, int] = {}\n",
    "a queue": "'''doc'''\nimport collections\nQUEUE = collections.deque()\n",
    "a platform check": "'''doc'''\nimport sys\nx = sys.platform == 'win32'\n",
    "a probe for a system call": "'''doc'''\nimport os\nx = hasattr(os, 'pread')\n",
    "a module of one platform": "'''doc'''\nfrom fcntl import flock\n",
    "an offset assigned from outside": "'''doc'''\ndef f(log):\n    log.recovery_point = 0\n",
}
#: These show that the configuration of ruff covers the product.
PLANTED_FOR_RUFF = {
    "no docstring": "x = 1\n",
    "wall time": "'''doc'''\nimport time\nx = time.time()\n",
    "monotonic time under another name": "'''doc'''\nfrom time import monotonic as m\nx = m()\n",
    "a clock handed on, not called": "'''doc'''\nimport time as t\nclock = t.perf_counter\n",
    "the date": "'''doc'''\nfrom datetime import datetime\nx = datetime.now()\n",
    "module random": "'''doc'''\nimport random\nx = random.choice([1])\n",
    "a random uuid": "'''doc'''\nimport uuid\nx = uuid.uuid4()\n",
    "bytes of the system": "'''doc'''\nimport os\nx = os.urandom(4)\n",
    "a secret": "'''doc'''\nfrom secrets import token_hex\nx = token_hex()\n",
    "a bare task": "'''doc'''\nimport asyncio\nx = asyncio.create_task(f())\n",
    "a thread": "'''doc'''\nimport threading\nthreading.Thread(target=f)\n",
    "a bare except": "'''doc'''\ntry:\n    f()\nexcept:\n    pass\n",
    "except Exception": "'''doc'''\ntry:\n    f()\nexcept (OSError, Exception):\n    pass\n",
    "a hidden import": "'''doc'''\ndef f():\n    import json\n",
    "a hidden load": "'''doc'''\nimport importlib\nx = importlib.import_module('json')\n",
    "a global": "'''doc'''\ndef f():\n    global x\n    x = 1\n",
}
FIRST, SECOND = "minikafka/server/log/first.py", "minikafka/server/log/second.py"
#: what only two files together show; the rules are asked about the second
PLANTED_IN_TWO = {
    "a class that inherits half of its 30 methods": (
        "'''doc'''\nclass Half:\n" + "".join(f"    def a{n}(self): pass\n" for n in range(15)),
        "'''doc'''\nfrom minikafka.server.log.first import Half\nclass Whole(Half):\n"
        + "".join(f"    def b{n}(self): pass\n" for n in range(15)),
    ),
    "a loop over the steps of another file": (
        "'''doc'''\ndef scan() -> Steps[None]: yield\n",
        "'''doc'''\nfor _ in log.scan(): pass\n",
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


def is_refused_by_ruff(path: str, source: str) -> bool:
    command = [RUFF, "check", "--ignore=I,F", f"--stdin-filename={path}"]
    done = subprocess.run(command, input=source, cwd=ROOT, capture_output=True, text=True)
    assert not done.stderr
    return done.returncode != 0


@pytest.mark.parametrize("what", PLANTED_FOR_RUFF)
def test_ruff_finds_what_was_planted(what: str) -> None:
    for package in ("minikafka/server/log", "clients/minikafka_client"):
        assert is_refused_by_ruff(f"{package}/planted.py", PLANTED_FOR_RUFF[what])


@pytest.mark.parametrize(
    "line",
    [
        "size = partition.log.segments.active.size",
        "file = found.segment.open_file()",
        "from minikafka.server.log.segments.indexing import find_offset",
        "steps = partition.log.reader.locate(request)",
        "from minikafka.server.log.reading.log_reader import LogReader",
        "log.leader_epochs.truncate_from_end(0)",
        "epochs = log.leader_epochs",
    ],
)
def test_only_the_log_may_use_its_parts(line: str) -> None:
    source = f"'''doc'''\n{line}\n"
    assert offences(alone("minikafka/server/replication/planted.py", source)) != []
    assert offences(alone("minikafka/server/log/planted.py", source)) == []


@pytest.mark.parametrize(
    "line", ["self.leader_epochs.dirty = True", "segment.size += 1", "del positions[0]"]
)
def test_partition_log_changes_its_parts_only_through_their_methods(line: str) -> None:
    module = alone("minikafka/server/log/partition_log.py", f"{line}\n")
    assert list(rules.log_boundary(module)) != []


def test_private_methods_do_not_count_toward_the_limit() -> None:
    source = PLANTED["a class of 26 methods"].replace("def f0", "def _f0")
    assert offences(alone("minikafka/server/log/planted.py", source)) == []


@pytest.mark.parametrize("what", PLANTED_IN_TWO)
def test_the_rules_see_what_one_file_takes_from_another(what: str) -> None:
    first, second = PLANTED_IN_TWO[what]
    assert offences(Project({FIRST: first, SECOND: second}).module(SECOND)) != []
    assert offences(alone(SECOND, second)) == []


@pytest.mark.parametrize("what", PLANTED_IN_TWO)
def test_the_cache_hides_no_offence_that_another_file_causes(what: str, tmp_path: Path) -> None:
    first, second = PLANTED_IN_TWO[what]
    changed, added = {FIRST: ""}, {FIRST: first}
    for other, is_guilty in (({}, False), (added, True), (changed, False), (added, True)):
        sources = {CHECKER: "", SECOND: second} | other
        assert bool(find_offences(sources, rules_for, tmp_path / "cache")[SECOND]) == is_guilty


def test_only_a_change_of_the_file_or_the_rules_repeats_a_check(tmp_path: Path) -> None:
    checked = []

    def recording(module: Module) -> Iterator[Offence]:
        checked.append(module.path)
        yield from ()

    def is_checked(*applied: Rule) -> bool:
        checked.clear()
        find_offences(sources, lambda _: (recording, *applied), tmp_path / "cache")
        return FIRST in checked

    rules_file, errors_file = "tests/harness/tidy_rules.py", "minikafka/protocol/errors.py"
    sources = dict.fromkeys((FIRST, SECOND, errors_file), "")
    sources[CHECKER] = "import harness.tidy_rules\n"
    sources[rules_file] = "import minikafka.protocol.errors\n"
    assert is_checked()
    for path in list(sources):
        sources[path] += "x = 1\n"
        assert is_checked() == (path != SECOND)
        assert not is_checked()
    assert is_checked(rules.names)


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


def test_code_that_keeps_the_rules_passes() -> None:
    assert offences(alone("minikafka/server/api/innocent.py", INNOCENT)) == []
    assert not is_refused_by_ruff("minikafka/server/api/innocent.py", INNOCENT)
