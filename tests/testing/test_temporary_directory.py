"""The test kit refuses a temporary directory whose path a node's settings cannot hold."""

import tempfile
from pathlib import Path

import pytest

from minikafka.testing import Cluster, ClusterError


@pytest.mark.parametrize(
    ("name", "reason"), [("Acme, Inc", "contains a comma"), ("caf\udce9", "is not valid UTF-8")]
)
def test_unsuitable_temporary_directory_is_refused(
    name: str, reason: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path / name))
    with pytest.raises(ClusterError, match=f"{reason}.*set TMPDIR"), Cluster():
        pass
    assert not list(tmp_path.iterdir())
