"""Runs a simulation for a pytest test, and reports the command that repeats its seed."""

import shlex
from typing import Any

import pytest

from minikafka.testing.simulation import Scenario, simulate


def simulate_for_test(request: pytest.FixtureRequest, scenario: Scenario, **options: Any) -> str:
    """Call `simulate` with the seed of the requesting test."""
    __tracebackhide__ = True
    path, directory = request.node.path, request.config.invocation_params.dir
    if path.is_relative_to(directory):
        path = path.relative_to(directory)
    test = shlex.quote(f"{path}::{request.node.nodeid.partition('::')[2]}")
    repeat = f"Repeat this run with: pytest {test} --minikafka-seed={request.param}"
    try:
        timeline = simulate(scenario, seed=request.param, **options)
    except BaseException as error:
        error.add_note(repeat)
        raise
    # The test may still fail in an assertion that follows the simulation.
    request.node.add_report_section("call", "simulation", f"{timeline}\n{repeat}")
    return timeline
