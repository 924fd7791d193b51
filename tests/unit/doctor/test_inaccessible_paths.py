"""Tests that a path which the doctor cannot examine neither ends its report nor shows a secret."""

import errno
import os
import sys
from pathlib import Path

import pytest
from harness.system_calls import failing_stat

from minikafka.cli.main import main
from minikafka.doctor.observing import host
from minikafka.server.node.configuration import load


def test_root_observes_a_host_whose_data_it_cannot_examine(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    data = tmp_path / "data"
    settings = load({"log.dirs": str(data)}, environ={}).settings()
    monkeypatch.setattr(host, "current_user_id", lambda: 0)
    with failing_stat(str(data), errno.EACCES):
        observed = host.observe_host(settings, None)
    assert [each.path for each in observed.directories] == [str(data)]


@pytest.mark.skipif(sys.platform != "linux", reason="needs /proc")
def test_node_is_found_from_a_working_directory_without_permission(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def stat(path: object, **options: object) -> os.stat_result:
        if not os.path.isabs(path):
            raise OSError(errno.EACCES, os.strerror(errno.EACCES), path)
        return real_stat(path, **options)

    real_stat = os.stat
    (tmp_path / "data").mkdir()
    monkeypatch.chdir(tmp_path)
    with (tmp_path / "data/.lock").open("w"), monkeypatch.context() as patch:
        patch.setattr(os, "stat", stat)
        process = host.find_process("data")
    assert process is not None
    assert process.pid == os.getpid()


@pytest.mark.parametrize(
    ("code", "problem"),
    [(errno.ENOENT, "does not exist"), (errno.EACCES, "cannot be examined (Permission denied)")],
)
def test_second_word_of_a_password_is_not_shown_as_the_file(
    code: int, problem: str, capfd: pytest.CaptureFixture[str]
) -> None:
    with failing_stat("hunter2", code):
        assert main(["doctor", "--override", "ssl.key.password=my", "hunter2"]) == 1
    errors = capfd.readouterr().err
    assert f"the settings file {problem}, or an --override" in errors
    assert "hunter2" not in errors
