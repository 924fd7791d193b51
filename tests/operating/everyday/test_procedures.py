"""Each everyday procedure runs on this release and the last, under the load of every client.

Each client has a producer and a consumer group with its library's own defaults. The audit counts
its lost, repeated and reordered records, its errors and its exits. On this release, a client may
have only the faults that `weaknesses.py` lists for it and for that procedure, and not many more of
them than on the last release. `ARGS='-rP -k everyday'` prints the counts of both.

`acks=1` is not protected while a follower is over a second behind, so a machine that starves the
nodes can cause a documented loss.
"""

import sys
import venv

import pytest
from harness.brokers.broker import PROJECT
from harness.installer import install
from harness.promises import shows
from operating.everyday.audit import LOST, Outcome
from operating.everyday.load import CLIENTS, KAFKA_GO_WITH_ACKS
from operating.everyday.procedures import PROCEDURES, Procedure, rolling_restart, run
from operating.everyday.weaknesses import unexplained, worsened
from operating.test_earlier_releases import previous_release

for_each_procedure = pytest.mark.parametrize("procedure", PROCEDURES, ids=lambda x: x.__name__)
for_each_client = pytest.mark.parametrize("client", CLIENTS)


class Outcomes:
    """Installs a release, and runs each procedure on it once for all tests, even if it fails."""

    def __init__(self, requirement: str, directories: pytest.TempPathFactory) -> None:
        self._installation, self._directories = directories.mktemp("release"), directories
        venv.create(self._installation, symlinks=True)
        # pip compiles for users. Without bytecode, a node's late imports would slow each failover.
        assert install(["--compile", requirement], str(self._installation / "bin/python"))
        self._runs: dict[Procedure, dict[str, Outcome]] = {}

    def of(self, procedure: Procedure, client: str) -> Outcome:
        if procedure not in self._runs:
            self._runs[procedure] = {}
            directory = self._directories.mktemp(procedure.__name__)
            self._runs[procedure] = run(procedure, self._installation, directory)
        assert self._runs[procedure], "the procedure has failed in an earlier test"
        return self._runs[procedure][client]


@pytest.fixture(scope="module")
def this_release(tmp_path_factory: pytest.TempPathFactory) -> Outcomes:
    return Outcomes(str(PROJECT), tmp_path_factory)


@pytest.fixture(scope="module")
def last_release(tmp_path_factory: pytest.TempPathFactory) -> Outcomes:
    requirement = f"minikafka @ git+file://localhost{PROJECT}@{previous_release()}"
    return Outcomes(requirement, tmp_path_factory)


@for_each_client
@for_each_procedure
def test_a_client_suffers_only_from_its_own_weaknesses(
    this_release: Outcomes, procedure: Procedure, client: str
) -> None:
    outcome = this_release.of(procedure, client)
    assert not unexplained(outcome, procedure, client), str(outcome)


@for_each_client
@for_each_procedure
def test_no_weakness_costs_much_more_than_on_the_last_release(
    this_release: Outcomes, last_release: Outcomes, procedure: Procedure, client: str
) -> None:
    now, before = this_release.of(procedure, client), last_release.of(procedure, client)
    sys.stdout.write(f"this release: {now}\nlast release: {before}\n")
    assert not worsened(now, before, procedure, client)


@shows("kafka-go has `acks=0` by default", "Set `RequiredAcks: RequireAll`.")
def test_kafka_go_loses_records_unless_it_asks_for_acks(this_release: Outcomes) -> None:
    """It learns of a new leader only from its periodic request for metadata."""
    assert LOST in this_release.of(rolling_restart, "kafka-go").faults
    assert LOST not in this_release.of(rolling_restart, KAFKA_GO_WITH_ACKS).faults
