"""About 200 commands of Kafka's tools print the same for minikafka as for Apache Kafka.

This compares with a recording. `make tools` runs both clusters instead.
"""

from pathlib import Path

from harness.brokers.broker import target
from harness.third_party.java_programs import ToolHost
from long_runs.tool_comparison.recorded import differences, read
from long_runs.tool_comparison.scenario import run_scenario


def test_tools_print_the_same_as_for_kafka(tmp_path: Path) -> None:
    with ToolHost() as tools:
        ours = run_scenario(target(), tmp_path / "cluster", tools)
    found, _ = differences(read(), ours)
    assert not found, "\n".join(found)
