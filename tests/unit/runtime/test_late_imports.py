"""Tests that lazy imports use the code from startup, even if the files change or disappear."""

import importlib
import os
import shutil
import sys
from collections.abc import Iterator
from pathlib import Path
from py_compile import PycInvalidationMode, compile
from stat import S_ISREG
from types import ModuleType

import pytest
from harness.descriptors import open_descriptors

from minikafka.runtime.late_imports import pin_modules


@pytest.fixture
def package(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """An imported package `lately` that has modules which are not imported yet."""
    path = tmp_path / "lately"
    for name in ("__init__", "early", "late", "rooms/__init__", "rooms/late", "unwanted/__init__"):
        file = path / f"{name}.py"
        file.parent.mkdir(exist_ok=True)
        file.write_text("VERSION = 'old'\n")
    (path / "data").mkdir()
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr(sys, "meta_path", list(sys.meta_path))
    importlib.import_module("lately.early")
    # A number can be reused during the test, so the file must be the same too.
    before = {(number, status.st_ino) for number, status in open_descriptors().items()}
    yield path
    for descriptor, status in open_descriptors().items():
        if (descriptor, status.st_ino) not in before and S_ISREG(status.st_mode):
            os.close(descriptor)  # Pinned modules stay open until the process exits.
    for name in [name for name in sys.modules if name.partition(".")[0] == "lately"]:
        del sys.modules[name]


def compile_all(package: Path, mode: PycInvalidationMode) -> None:
    for source in package.rglob("*.py"):
        compile(str(source), invalidation_mode=mode)


def unlink_all(package: Path) -> None:
    for source in package.rglob("*.py"):
        source.unlink()
        source.symlink_to("nowhere")


def imported(name: str) -> ModuleType:
    importlib.invalidate_caches()
    return importlib.import_module(name)


@pytest.mark.parametrize("mode", [None, *PycInvalidationMode])
async def test_pinned_modules_import_after_their_files_are_deleted(
    package: Path, mode: PycInvalidationMode | None
) -> None:
    """Pinning must work with every kind of `.pyc` file, and without one."""
    if mode is not None:
        compile_all(package, mode)
    await pin_modules(["lately"])
    shutil.rmtree(package)
    late = imported("lately.rooms.late")
    assert late.VERSION == imported("lately.late").VERSION == "old"
    assert late.__file__ == str(package / "rooms" / "late.py")


async def test_lazy_import_statement_loads_the_pinned_module(package: Path) -> None:
    names: dict[str, object] = {"__name__": "user"}
    exec("lazy from lately.late import VERSION", names)
    await pin_modules(["lately"])
    shutil.rmtree(package)
    assert "lately.late" not in sys.modules
    assert eval("VERSION", names) == "old"


async def test_tracebacks_show_the_current_path_of_a_moved_file(package: Path) -> None:
    source = package / "late.py"
    source.write_text("def version(): return 'old'\n")
    compile(str(source), dfile="/elsewhere/late.py")
    await pin_modules(["lately"])
    assert imported("lately.late").version.__code__.co_filename == str(source)


async def test_pinned_modules_ignore_an_upgrade(package: Path) -> None:
    await pin_modules(["lately"])
    (package / "late.py").write_text("VERSION = 'new, and longer'\n")
    assert imported("lately.late").VERSION == "old"


async def test_stale_pyc_files_are_ignored(package: Path) -> None:
    late = package / "late.py"
    for mode in (PycInvalidationMode.TIMESTAMP, PycInvalidationMode.CHECKED_HASH):
        late.write_text("VERSION = 'older'\n")
        compile(str(late), invalidation_mode=mode)
        late.write_text("VERSION = 'old'\n")
        await pin_modules(["lately"])
        assert imported("lately.late").VERSION == "old"
        del sys.modules["lately.late"]


async def test_excluded_packages_are_not_pinned_and_others_are_imported(
    package: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delitem(sys.modules, "colorsys", raising=False)
    others = ("no_such_module", "colorsys")
    await pin_modules(["lately"], without=("lately.unwanted",), others=others)
    assert "colorsys" in sys.modules
    shutil.rmtree(package)
    with pytest.raises(ModuleNotFoundError):
        imported("lately.unwanted")


async def test_files_that_disappear_during_pinning_cause_a_warning(
    package: Path, caplog: pytest.LogCaptureFixture
) -> None:
    reading = pin_modules(["lately"])
    unlink_all(package)
    await reading
    assert "restart immediately after any upgrade" in caplog.text


@pytest.mark.parametrize("temporary", ["data", "missing"])
async def test_the_copy_leaves_no_file_and_needs_no_temporary_directory(
    package: Path, temporary: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("TMPDIR", str(package / temporary))
    await pin_modules(["lately", "not_installed"])
    assert not list((package / "data").iterdir())
    shutil.rmtree(package)
    assert imported("lately.late").VERSION == "old"
