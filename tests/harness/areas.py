"""A pytest plugin that selects the tests of one subject: `make test AREA=log`.

A pattern matches the path of a test file below `tests`, without `test_` and `.py`. A file may be
in several areas. `tests/test_tidy.py` checks that each file of `make test` is in at least one.
"""

from fnmatch import fnmatchcase
from pathlib import Path

import pytest

TESTS = Path(__file__).parents[1]
AREAS = {
    "protocol": """
        unit/protocol/* unit/records/* unit/api/* unit/network/* unit/channel/* unit/deep_input
        conformance/api_versions* conformance/exchanges conformance/network_* */protocol_*
        */records_* property/network_* cluster/wire/* simulation/abandoned_requests
    """,
    "log": """
        unit/log/* cluster/log/* */log_* */*compact* */*disk* property/failed_*
        property/latest_records conformance/dump_log* */*damage* */*director*
        simulation/lost_log_reports simulation/full_nodes
    """,
    "replication": """
        */*replica* */*fetch* */*damage* simulation/lost_* simulation/full_nodes
        simulation/log_checker simulation/hopeless_repairs simulation/late_requests
    """,
    "quorum": """
        */*raft* */*quorum* */*controller* */*metadata* */*voter* unit/state_machine/*
        scenarios/cluster/* simulation/other_versions simulation/watched_brokers
        simulation/stale_names simulation/changed_roles simulation/vanished_brokers
    """,
    "groups": """
        unit/coordinators/* unit/regex/* */*group* */*coordinator* */*share_* */*queue*
        */*transaction* */*txn* simulation/workers/*
    """,
    "security": """
        */*security* */*tls* */*quota* */*scram* */*certificate* property/jaas simulation/rights/*
        simulation/sasl/*
    """,
    "node": """
        unit/node/* unit/runtime/* unit/metrics/* unit/extras */*setting* */*config* platforms/*
        conformance/loop_behaviour cluster/node/* cluster/log/restart simulation/busy_node
        simulation/node_clock simulation/windows_rules simulation/descriptor_shortage
    """,
    "sdk": """
        unit/client/* unit/channel/* unit/public_docstrings */sdk_* simulation/services/*
        simulation/workers/*
    """,
    "tools": """
        unit/cli/* cluster/cli/* */console/* */doctor/* */*registry* unit/operations/*
        cluster/changes/* experiments/* unit/upstream_verdict simulation/moving_replicas
    """,
    "kit": """
        testing/* platforms/kit_* simulation/services/*
    """,
    "simulation": """
        mutants/* simulation/sim_* simulation/cluster* simulation/combined* simulation/seeds
        simulation/mutants conformance/*_behaviour property/choice_of_examples
    """,
}


def patterns_matching(path: Path) -> set[tuple[str, str]]:
    """Return each area and pattern that a test file belongs to."""
    name = (path.parent / path.stem.removeprefix("test_")).relative_to(TESTS).as_posix()
    return {
        (area, pattern)
        for area, patterns in AREAS.items()
        for pattern in patterns.split()
        if fnmatchcase(name, pattern)
    }


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--area", choices=list(AREAS), help="run only the tests of this subject")


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    area = config.getoption("area")
    if area is None or not collection_path.match("test_*.py"):
        return None
    return None if area in dict(patterns_matching(collection_path)) else True
