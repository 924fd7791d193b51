"""Tests `minikafka monitoring`. `make metrics` checks the files against a real Prometheus."""

import json
import re
from importlib import import_module
from pathlib import Path

from minikafka.cli.main import main

PROJECT = Path(__file__).parents[3]
RULES = (PROJECT / "minikafka/server/metrics/files/alerts.yml").read_text()
SUMMARIES = dict(re.findall(r'(?s)- alert: (\w+).*?summary: "(.*?)"', RULES))
MANUAL = (PROJECT / "docs/reference/monitoring.md").read_text()


def test_files_list_the_nodes_and_are_never_overwritten(tmp_path, capsys):
    assert main(["monitoring", str(tmp_path), "a:1", "[::1]:2"]) == 0
    assert 'targets: ["a:1", "[::1]:2"]' in (tmp_path / "prometheus.yml").read_text()
    assert json.loads((tmp_path / "dashboard.json").read_text())["panels"]
    (tmp_path / "alerts.yml").write_text("mine")
    assert main(["monitoring", str(tmp_path)]) == 1
    assert (tmp_path / "alerts.yml").read_text() == "mine"
    assert "nothing was written" in capsys.readouterr().err


def test_url_is_rejected_as_a_target(tmp_path):
    assert main(["monitoring", str(tmp_path), "http://a:1/metrics"]) == 2


def test_each_group_that_must_run_is_listed_once_as_text(tmp_path):
    for invalid in ("", "\udcff"):
        assert main(["monitoring", str(tmp_path), "--must-run", invalid]) == 2
    words = [f"--must-run={name}" for name in ("a", 'é"\n', "a")]
    assert main(["monitoring", str(tmp_path), *words]) == 0
    added = (tmp_path / "alerts.yml").read_text(encoding="utf-8").removeprefix(RULES)
    assert re.findall(r'consumergroup: "(.*)"', added) == ["a", r"é\U00000022\U0000000a"]


def test_each_code_of_the_doctor_has_an_alert_or_a_reason():
    # The doctor's tests compare this page with its source.
    page = (PROJECT / "docs/reference/doctor.md").read_text()
    codes = re.findall(r"`(.*?)`", " ".join(re.findall(r"(?m)^\| [^`|]+ \| (`.*`) \|$", page)))
    alerts = dict(re.findall(r"(?m)^\| `(Kafka\w+)` \|.+\|(.*)\|$", MANUAL))
    assert alerts.keys() == SUMMARIES.keys()
    section = MANUAL.partition("### Findings without an alert")[2].partition("\n#")[0]
    explained = re.findall(r"`(.*?)`", " ".join(re.findall(r"(?m)^\| (`.*`) \| \w", section)))
    covered = set(re.findall(r"`(.*?)`", " ".join(alerts.values())))
    assert sorted([*covered, *explained]) == sorted(codes)


def test_each_alert_names_a_valid_command():
    for alert, summary in SUMMARIES.items():
        found = re.search(r"Run `(.*?)`", summary)
        assert found, alert
        program, *words = found[1].split()
        assert program in ("minikafka", "journalctl", "top")
        if program == "minikafka":
            arguments = import_module(f"minikafka.cli.commands.{words[0]}.arguments")
            arguments.parser().parse_args(words[1:])


def test_each_alert_has_a_case_for_promtool():
    folder = PROJECT / "tests/long_runs/metrics"
    cases = "".join((folder / name).read_text() for name in ("alert_cases.yml", "timelines.py"))
    assert set(re.findall(r"Kafka\w+", cases)) == SUMMARIES.keys()
