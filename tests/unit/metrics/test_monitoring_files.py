"""`minikafka monitoring`. What the files mean is tried on a real Prometheus by `make metrics`."""

import json

from minikafka.cli.main import main


def test_the_files_name_the_nodes_and_are_never_replaced(tmp_path, capsys):
    assert main(["monitoring", str(tmp_path), "a:1", "[::1]:2"]) == 0
    assert 'targets: ["a:1", "[::1]:2"]' in (tmp_path / "prometheus.yml").read_text()
    assert json.loads((tmp_path / "dashboard.json").read_text())["panels"]
    (tmp_path / "alerts.yml").write_text("mine")
    assert main(["monitoring", str(tmp_path)]) == 1
    assert (tmp_path / "alerts.yml").read_text() == "mine"
    assert "nothing was written" in capsys.readouterr().err


def test_a_url_is_no_target(tmp_path):
    assert main(["monitoring", str(tmp_path), "http://a:1/metrics"]) == 2
