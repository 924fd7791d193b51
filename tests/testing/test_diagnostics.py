"""What the test kit collects to explain a failure does not disturb the tests."""

import os
import signal
import sys
from contextlib import closing

import pytest
from testing.projects import Project

from minikafka.testing import Cluster
from minikafka.testing.ipc import control
from minikafka.testing.ipc.shared_files import ClientNotes
from minikafka.testing.running import attached_histories

UNUSUAL_TESTS = """
class ApiError(Exception):
    def __getattr__(self, name):
        if name.startswith("__"):
            raise AttributeError(name)

def test_closes_the_cluster(kafka_session):
    kafka_session.close()

def test_fails():
    raise ApiError

def test_without_kafka():
    pass

def test_gets_a_new_cluster(kafka):
    kafka.create_topic("orders")
"""


@pytest.fixture
def notes(tmp_path):
    """Provide the handles that two processes have on the same notes."""
    with closing(ClientNotes(str(tmp_path))) as one, closing(ClientNotes(str(tmp_path))) as other:
        yield one, other


def test_a_note_is_written_and_parsed_only_once(notes, tmp_path):
    writer, reader = notes
    writer.put(("a",), ("committed", 1))
    size, parsed = (tmp_path / "notes").stat().st_size, reader.get(("a",))
    writer.put(("a",), ("committed", 1))
    assert (tmp_path / "notes").stat().st_size == size
    writer.put(("b",), 2)
    assert reader.get(("b",)) == 2
    assert reader.get(("a",)) is parsed


def test_a_node_sees_that_others_have_replaced_or_cleared_its_notes(notes):
    one, other = notes
    for writer, value in (one, 1), (other, 2), (one, 1):
        writer.put(("a",), value)
        assert one.get(("a",)) == other.get(("a",)) == value
    other.clear()
    other.put(("b",), longer := "x" * 100)
    assert (one.get(("a",)), one.get(("b",))) == (None, longer)


def test_one_test_does_not_break_the_later_ones(tmp_path):
    project = Project(tmp_path)
    with project.start(*project.pytest(project.write("test_it.py", UNUSUAL_TESTS))) as run:
        assert "1 failed, 3 passed" in run.communicate()[0]


@pytest.mark.skipif(sys.platform == "win32", reason="it sends SIGSTOP")
def test_an_exception_waits_only_briefly_for_a_stopped_node(launcher, monkeypatch):
    wait, expired_s = control.wait_for_socket, []

    def watched(descriptor, timeout_s, **options):
        if not (is_ready := wait(descriptor, timeout_s, **options)):
            expired_s.append(timeout_s)
        return is_ready

    def failing_test():
        with Cluster(launcher=launcher) as kafka:
            os.kill(kafka.pids[1], signal.SIGSTOP)
            raise KeyError

    monkeypatch.setattr(control, "wait_for_socket", watched)
    with pytest.raises(KeyError) as raised:
        failing_test()
    assert attached_histories(raised.value)
    assert sum(expired_s) < 5


def test_the_addresses_behave_like_plain_attributes(launcher):
    kafka = Cluster(launcher=launcher)
    kafka.addresses = {}
    del kafka.addresses
    assert not hasattr(kafka, "addresses")
    kafka.bootstrap = None
    with kafka:
        assert vars(kafka)["bootstrap"] == kafka.bootstrap == kafka.addresses[1]
