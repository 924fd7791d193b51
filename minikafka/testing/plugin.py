"""The pytest plugin: fixtures, and the `kafka` marker.

Every pytest run loads this module, so it imports the rest only for a test that asks for a fixture.
PYTEST_DONT_REWRITE
"""

from __future__ import annotations

import re
import sys
from argparse import Namespace
from collections.abc import Generator, Iterator, Sequence
from contextlib import AbstractContextManager, suppress
from importlib.machinery import ModuleSpec, PathFinder
from typing import TYPE_CHECKING, Any

import pytest

if TYPE_CHECKING:
    from minikafka.testing.client_types import BlockingAdmin, BlockingConsumer, BlockingProducer
    from minikafka.testing.cluster import Cluster
    from minikafka.testing.pytest_run.pool import ClusterPool

_PYTEST_VERSION = getattr(pytest, "version_tuple", (6,))
_POOL = "minikafka-pool"
_SESSION_CHECK = "minikafka-session-check"
_RUN: Any = object()  # a key of the stash; before pytest 7 there is no `StashKey`
# With the prefix "kafka", a flag of the project's own would keep pytest from starting.
_OPTIONS = {
    "brokers": ("N", "the number of brokers"),
    "config": ("KEY=VALUE", "a setting of all brokers"),
    "broker_config": ("NODE:KEY=VALUE", "a setting of one broker"),
    "features": ("NAME=LEVEL", "a finalized feature level"),
    "api_versions": ("API=VERSION", "the highest version to advertise"),
    "topics": ("NAME[:PARTITIONS[:REPLICAS]] [KEY=VALUE ...]", "a topic that exists at the start"),
    "port": ("N", "the port of the first broker; the others follow"),
    "first_node_id": ("N", "the id of the first broker; the others follow"),
    "advertised_host": ("HOST", "the name by which clients reach 127.0.0.1"),
    "security": ("KIND", "tls, mtls, plain, scram-sha-256, scram-sha-512 or oauthbearer"),
    "env": ("NAME[=TEMPLATE]", "a variable that gets the address before conftest.py is imported"),
}
_SELECTING_OPTIONS = ("collectonly", "keyword", "markexpr", "deselect", "lf")
_CLIENT_FIXTURES = ("kafka_producer", "kafka_consumer", "kafka_admin")
_TEST_WITH_FIXTURE = (
    rb"def (?:%b)\((?:[^()]*,)?\s*(kafka(?:_cluster|_topic|_producer|_consumer|_admin)?)\s*[,:)]"
)
_BEGAN_S: Any = object()
_FILES_READ: Any = object()
_FILES_READ_MAX = 16
"""A run without brokers pays for reading them, and a larger suite needs no head start."""


class _PlainImports:
    """Keeps pytest from rewriting the assertions of the broker and the SDK, as it would in every
    package that has a plugin: it would compile them anew, which takes seconds.
    """

    @staticmethod
    def find_spec(name: str, path: Sequence[str] | None, target: Any = None) -> ModuleSpec | None:
        is_ours = name.partition(".")[0] in ("minikafka", "minikafka_client")
        return PathFinder.find_spec(name, path) if is_ours else None


def pytest_addoption(parser: pytest.Parser) -> None:
    """Each option of the run's cluster is a flag and a key of the ini file."""
    group = parser.getgroup("minikafka", "the Kafka cluster of the run")
    # pytest 9 refuses a TOML number for a string, and before 8.4 there is no other type for it.
    number = {"type": "int", "default": None} if _PYTEST_VERSION >= (8, 4) else {}
    for name, (form, text) in _OPTIONS.items():
        flag = f"--minikafka-{name.replace('_', '-')}"
        group.addoption(flag, action="append", metavar=form.split()[0], help=text)
        kind: Any = (
            number if form == "N" else {} if form in ("HOST", "KIND") else {"type": "linelist"}
        )
        parser.addini(f"minikafka_{name}", f"{form}: {text}", **kind)
    waits, log = "how long the kit's waits and reads last (30s)", "the brokers' whole log as events"
    group.addoption("--minikafka-timeout", action="append", metavar="DURATION", help=waits)
    parser.addini("minikafka_timeout", f'DURATION, such as "2m": {waits}')
    group.addoption("--minikafka-log", action="store_true", help=log)


@pytest.hookimpl(tryfirst=True)
def pytest_load_initial_conftests(early_config: pytest.Config) -> None:
    """Before a conftest.py, or a plugin that loads the application, can import anything."""
    finder = _PlainImports()
    sys.meta_path.insert(0, finder)

    def remove() -> None:
        sys.meta_path[:] = [each for each in sys.meta_path if each is not finder]

    early_config.add_cleanup(remove)
    _configure_run(early_config, early_config.known_args_namespace)


def pytest_configure(config: pytest.Config) -> None:
    """Declare the marker."""
    config.addinivalue_line(
        "markers",
        "kafka(brokers=1, config={}, topics=[], ...): this test's arguments of minikafka's Cluster",
    )
    _configure_run(config, config.option)  # not done yet if a conftest.py has named the plugin


def _configure_run(config: pytest.Config, flags: Namespace) -> None:
    """Read the options, once, and start the cluster if tests can reach it without a fixture."""
    if _RUN in _stash(config) or flags.help or flags.version:
        return
    try:
        timeouts = _lines(config, flags, "timeout")
        if (whole_log := getattr(flags, "minikafka_log", False)) or timeouts:
            from minikafka.testing.timing import set_defaults

            config.add_cleanup(set_defaults("".join(timeouts[-1:]), whole_log=whole_log))
        given = {name: lines for name in _OPTIONS if (lines := _lines(config, flags, name))}
        if not given:
            return
        from minikafka.testing.pytest_run.options import parse_run_options

        run = _stash(config)[_RUN] = parse_run_options(given)
    except ValueError as error:
        raise pytest.UsageError(str(error)) from None
    if run.needs_no_fixture:
        from minikafka.testing.errors import ClusterError

        try:
            pool = _pool(config)
        except ClusterError as error:
            raise pytest.UsageError(str(error)) from None
        from minikafka.testing.pytest_run.configured_run import ConfiguredRun

        config.pluginmanager.register(ConfiguredRun(config, pool))


def _lines(config: pytest.Config, flags: Namespace, name: str) -> list[str]:
    """What the ini file says of an option, then what the flags say. Raises ValueError."""
    try:
        value = config.getini(f"minikafka_{name}")
    except (TypeError, ValueError) as error:
        raise ValueError(f"minikafka_{name}: {error}") from None
    lines = value if isinstance(value, list) else [] if value in (None, "") else [value]
    return [*map(str, lines), *(getattr(flags, f"minikafka_{name}", None) or ())]


def _stash(config: Any) -> Any:
    return config.stash if hasattr(config, "stash") else config._store


def pytest_collectstart(collector: pytest.Collector) -> None:
    """Have the broker's code loaded, in its own process, while a test file imports its clients."""
    config = collector.config
    if not hasattr(config, "stash"):
        return
    count = config.stash.get(_FILES_READ, 0)
    if isinstance(collector, pytest.Module) and count < _FILES_READ_MAX:
        config.stash[_FILES_READ] = count + 1
        with suppress(OSError):  # the import or the fixture meets it again, and reports it
            if _asks_for_fixture(collector.path.read_bytes(), config) and _all_will_run(config):
                _pool(config)


def pytest_itemcollected(item: pytest.Item) -> None:
    """The same while the other tests are collected, however this one comes by its broker."""
    names = getattr(item, "fixturenames", ())
    if "_minikafka_pool" in names and _all_will_run(item.config):
        with suppress(OSError):  # the fixture tries again, and fails only its test
            _pool(item.config)
        if any(name in names for name in _CLIENT_FIXTURES):
            import minikafka_client  # noqa: F401  # while the brokers start


def _asks_for_fixture(source: bytes, config: pytest.Config) -> bool:
    """Whether a chosen test has a parameter named like our fixtures, and unlike the project's."""
    if b"kafka" not in source:
        return False
    chosen = re.findall(r"::(\w+)", " ".join(map(str, config.args)))
    found = re.search(_TEST_WITH_FIXTURE % ("|".join(chosen).encode() or rb"test\w*"), source)
    if found is None or re.search(rb"(def |from .* import .*|name=.)\b%b\b" % found[1], source):
        return False
    others = config.pluginmanager.get_plugins() - {sys.modules[__name__]}
    return not any(hasattr(plugin, found[1].decode()) for plugin in others)


def _all_will_run(config: pytest.Config) -> bool:
    is_selecting = any(config.getoption(name, None) for name in _SELECTING_OPTIONS)
    return not is_selecting and sys.platform != "win32"


@pytest.hookimpl(trylast=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    """After the fixtures. A plugin that one of them registers would miss this call."""
    check: Any = item.config.pluginmanager.get_plugin(_SESSION_CHECK)
    if check is not None:
        check.require_one_cluster(item)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_protocol(item: pytest.Item) -> None:
    """Note when the test begins; without the module, no cluster has begun earlier."""
    if timing := sys.modules.get("minikafka.testing.timing"):
        _stash(item)[_BEGAN_S] = timing.monotonic_s()


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item: pytest.Item, call: Any) -> Generator[None, Any, None]:
    """Show the events with a failure."""
    report = (yield).get_result()
    if report.failed and "minikafka.testing.running" in sys.modules:
        from minikafka.testing.pytest_run.failure_report import sections

        pool: Any = item.config.pluginmanager.get_plugin(_POOL)
        own, left_open = (pool.cluster_of(item), pool.left_open_by) if pool else (None, {})
        error, began_s = call.excinfo and call.excinfo.value, _stash(item).get(_BEGAN_S, 0.0)
        report.sections += sections(error, own, began_s, left_open)


def pytest_terminal_summary(terminalreporter: Any) -> None:
    """Name the clients that tests have left connected, each for the first such test."""
    tests: dict[str, str] = {}
    for report in terminalreporter.stats.get("", ()):
        for client in getattr(report, "kafka_clients_left_open", ()):
            tests.setdefault(client, report.nodeid)
    for client, test in tests.items():
        terminalreporter.line(f"minikafka: {test} left the client {client!r} open", yellow=True)


def _pool(config: pytest.Config) -> ClusterPool:
    pool: Any = config.pluginmanager.get_plugin(_POOL)
    if pool is None:
        from minikafka.testing.other_tools import real_files

        with real_files():
            # The launcher first: then both processes do their imports at the same time.
            from minikafka.testing.processes.launcher import Launcher

            launcher = Launcher()
            config.add_cleanup(launcher.close)
            from minikafka.testing.pytest_run.options import RunOptions
            from minikafka.testing.pytest_run.pool import ClusterPool

        pool = ClusterPool(launcher, _stash(config).get(_RUN, RunOptions({}, {})))
        config.add_cleanup(pool.close)
        config.pluginmanager.register(pool, _POOL)
    found: ClusterPool = pool
    return found


@pytest.fixture(scope="session")
def _minikafka_pool(pytestconfig: pytest.Config) -> ClusterPool:
    from minikafka.testing.errors import ClusterError

    try:
        return _pool(pytestconfig)
    except ClusterError as error:
        reason = str(error)
    pytest.fail(reason, pytrace=False)


@pytest.fixture
def _minikafka(request: pytest.FixtureRequest, _minikafka_pool: ClusterPool) -> Iterator[Cluster]:
    """The one cluster behind all fixtures of a test."""
    from minikafka.testing.pytest_run.choice import chosen_arguments

    run, brokers_min = _minikafka_pool.run.cluster, 3 if _wants_three(request) else 1
    try:
        arguments = chosen_arguments(run, request.node, brokers_min=brokers_min)
    except ValueError as error:
        raise pytest.fail.Exception(str(error), pytrace=False) from None
    with _minikafka_pool.lease(arguments) as cluster:
        yield cluster


def _wants_three(request: pytest.FixtureRequest) -> bool:
    """Whether the test uses our `kafka_cluster`; a project may have its own of that name."""
    if "_minikafka_three" in request.fixturenames:
        return True
    # Before pytest 9 the names lack what an overridden fixture needs, and nothing public has them.
    for definition in reversed(request.node._fixtureinfo.name2fixturedefs.get("kafka_cluster", ())):
        if "kafka_cluster" not in definition.argnames:
            return "_minikafka_three" in definition.argnames
    return False


@pytest.fixture
def _minikafka_three() -> None:
    """Its name among a test's fixtures asks for three brokers."""


@pytest.fixture
def kafka(_minikafka: Cluster) -> Cluster:
    """The run's cluster, by default one empty broker, at `kafka.bootstrap`."""
    return _minikafka


@pytest.fixture
def kafka_cluster(_minikafka_three: None, _minikafka: Cluster) -> Cluster:
    """At least three brokers; the test's other kafka fixtures use them too."""
    return _minikafka


@pytest.fixture(scope="session")
def kafka_session(_minikafka_pool: ClusterPool, pytestconfig: pytest.Config) -> Cluster:
    """The run's cluster, for fixtures of a wider scope. What they set up stays."""
    from minikafka.testing.pytest_run.choice import SessionCheck

    pytestconfig.pluginmanager.register(SessionCheck(_minikafka_pool), _SESSION_CHECK)
    return _minikafka_pool.share()


@pytest.fixture
def kafka_topic(_minikafka: Cluster, _minikafka_pool: ClusterPool) -> str:
    """The name of a new topic, which no client of an earlier test knows."""
    return _minikafka.create_topic(f"topic{next(_minikafka_pool.topic_numbers)}")


@pytest.fixture
def kafka_producer(_minikafka: Cluster) -> Iterator[BlockingProducer]:
    """The SDK's Producer; in a plain test, leave out `await`."""
    with _connect("Producer", _minikafka) as producer:
        yield producer


@pytest.fixture
def kafka_consumer(_minikafka: Cluster, kafka_topic: str) -> Iterator[BlockingConsumer]:
    """The SDK's Consumer of `kafka_topic`, from its beginning, in the group "test-group"."""
    topic: object = kafka_topic
    if not isinstance(topic, str):
        text = f"kafka_consumer reads kafka_topic, and your fixture of that name gives {topic!r}"
        pytest.fail(f"{text}, not a name; open a consumer with `connect` instead", pytrace=False)
    options = {"group": "test-group", "start": "earliest"}
    with _connect("Consumer", _minikafka, kafka_topic, **options) as consumer:
        yield consumer


@pytest.fixture
def kafka_admin(_minikafka: Cluster) -> Iterator[BlockingAdmin]:
    """The SDK's Admin; in a plain test, leave out `await`."""
    with _connect("Admin", _minikafka) as admin:
        yield admin


def _connect(
    kind: str, cluster: Cluster, *topics: str, **options: str
) -> AbstractContextManager[Any]:
    from minikafka.testing.other_tools import real_import

    connect_fixture = real_import("minikafka.testing.clients").connect_fixture
    opened: AbstractContextManager[Any] = connect_fixture(
        kind, cluster.bootstrap, topics, cluster.client_settings("sdk") | options
    )
    return opened
