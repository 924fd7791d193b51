"""Tests `minikafka monitoring`. `make metrics` checks the files against a real Prometheus."""

import json

from minikafka.cli.main import main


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
