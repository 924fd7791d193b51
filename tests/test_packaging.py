"""Checks that the sdist and the wheel contain the project's files, and no keys left among them."""

import shutil
import subprocess
from pathlib import Path

import pytest
from harness.project_files import NOT_OURS, ROOT
from hatchling.builders.sdist import SdistBuilder
from hatchling.builders.wheel import WheelBuilder

KEYS = ("ca.key", "broker.pem", "client.p12", "store.jks", "id_ed25519", ".env")
FOLDERS = ("", "minikafka", "minikafka/sbin", "clients/minikafka_client", "config", "tests/unit")


def listed(builder: SdistBuilder | WheelBuilder) -> set[str]:
    return {
        Path(file.path).relative_to(ROOT).as_posix() for file in builder.recurse_included_files()
    }


@pytest.mark.skipif(not (ROOT / ".git").exists(), reason="only Git knows the project's files")
def test_the_packages_omit_no_tracked_file() -> None:
    names = subprocess.check_output(["git", "ls-files", "-z"], cwd=ROOT, text=True).split("\0")
    tracked = {name for name in names if (ROOT / name).is_file()}
    product = {name for name in tracked if name.startswith(("minikafka/", "clients/"))}
    advice = "add their types to pyproject.toml"
    assert tracked - listed(SdistBuilder(str(ROOT))) == set(), advice
    assert product - listed(WheelBuilder(str(ROOT))) == set(), advice


def test_the_packages_contain_no_planted_key(tmp_path: Path) -> None:
    project = tmp_path / "project"
    unneeded = shutil.ignore_patterns(*NOT_OURS, ".*_cache", ".hypothesis", "[a-z]*.py")
    shutil.copytree(ROOT, project, ignore=unneeded)
    for folder in ("tests", "container/root/usr/local/bin", *FOLDERS):
        for name in KEYS:
            (project / folder / name).write_text("secret")
    (project / "build").mkdir()
    (project / "build/link").symlink_to(project / "minikafka")  # A benchmark can leave one.
    for builder in (SdistBuilder(str(project)), WheelBuilder(str(project))):
        (archive,) = builder.build(directory=str(tmp_path), versions=["standard"])
        unpacked = tmp_path / builder.PLUGIN_NAME
        if isinstance(builder, SdistBuilder):
            shutil.unpack_archive(archive, unpacked, filter="data")
        else:
            shutil.unpack_archive(archive, unpacked, "zip")
        assert any(unpacked.rglob("minikafka/server/__init__.py"))
        assert [path for path in unpacked.rglob("*") if path.name in KEYS] == []
