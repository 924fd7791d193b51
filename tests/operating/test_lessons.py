"""Follows the lessons in docs/learning, each on the cluster that the page itself starts."""

import re
from contextlib import contextmanager

from harness.brokers.broker import free_port
from harness.guides import Reader
from harness.project_files import ROOT
from harness.waiting import wait_until

from minikafka.console.what_if.scenes import SCENES

MEMBER = "minikafka consume orders -g billing -X client.id="
ANY_PORT = {
    "minikafka up ": "minikafka up --port 0 ",
    "listens on 127.0.0.1:9092": "listens on ...",
}


@contextmanager
def second_terminal(page, directory, replace=None):
    """Run the `minikafka up` at the top of a page, and yield a reader of that cluster.

    As in a real terminal, the commands know only the first broker unless they name another.
    """
    with Reader(directory, "unused", replace=ANY_PORT | (replace or {})) as first:
        first.follow(page, "", background=("minikafka up",), skip=("minikafka topics", "printf"))
        (up,) = first.started.values()
        bootstrap = re.search(r'(?:listens on |"bootstrap": ")([\d.:,]+)', "".join(up.lines))[1]
        default, *others = bootstrap.split(",")
        named = {f"localhost:{port}": address for port, address in enumerate(others, 9093)}
        with Reader(directory, default, replace=(replace or {}) | named) as second:
            yield second


def until_right(reader, page, section, *, skip):
    """Repeat a section's other commands until they print what the page shows."""
    wait_until(lambda: reader.follow(page, section, skip=skip) is None, tolerate=AssertionError)


def test_the_first_page_starts_the_console_and_names_every_scene(tmp_path):
    page = "learning/README.md"
    replace = ANY_PORT | {"--console": "--console --console-port 0", "9080": "..."}
    with Reader(tmp_path, "unused", replace=replace) as reader:
        reader.follow(page, background=("minikafka up",))
    text = " ".join((ROOT / "docs" / page).read_text(encoding="utf-8").split())
    assert [scene.title for scene in SCENES.values() if scene.title not in text] == []


def test_the_log(tmp_path):
    page = "learning/log.md"
    retention, compaction = "Delete old records", "Keep the newest record of each key"
    with second_terminal(page, tmp_path) as reader:
        reader.follow(page, "Write a few records", any_order=("minikafka consume",))
        reader.follow(page, "Roll a segment", "Find an offset")
        reader.follow(page, retention, compaction, skip=("ls", "minikafka consume"))
        until_right(reader, page, retention, skip=("minikafka configs",))
        until_right(reader, page, compaction, skip=("minikafka topics", "printf", "echo"))


def test_replication(tmp_path):
    page = "learning/replication.md"
    with second_terminal(page, tmp_path, {"9090": str(free_port())}) as reader:
        reader.follow(page, "Leaders and followers", "The ISR and the high watermark")
        reader.follow(page, "Kill the leader", "Require a minimum ISR", failing=("echo pie",))
        reader.follow(page, "Bring the old leader back", "Retry without duplicates")

        reader.run(next(each for each in reader.started if "drop_response" in each))
        reader.run("echo pie | minikafka produce orders -X enable.idempotence=false")
        assert reader.run("minikafka consume orders -e").count("pie") == 3


def test_racks(tmp_path):
    page = "learning/racks.md"
    with second_terminal(page, tmp_path, {"9090": str(free_port())}) as reader:
        reader.follow(page, "Place the replicas")
        reader.follow(page, "Lose a rack", failing=("echo bill",))
        reader.follow(page, "Bring the rack back")


def test_groups(tmp_path):
    page, a, b = "learning/groups.md", f"{MEMBER}a", f"{MEMBER}b"
    section, describe = "Watch a rebalance", "minikafka groups describe billing --members"
    with second_terminal(page, tmp_path) as reader:

        def wait_until_one_member_has_everything():
            wait_until(lambda: any("orders:0,1,2,3,4,5" in line for line in reader.run(describe)))

        reader.follow(page, "", "Remember a position", skip=("minikafka up",))
        reader.follow(page, section, background=(a,), skip=(b, describe))
        wait_until_one_member_has_everything()
        reader.follow(page, section, background=(b,), skip=(a, describe))
        until_right(reader, page, section, skip=(a, b))
        reader.started[b].stop()
        wait_until_one_member_has_everything()
        reader.follow(page, "Compare the assignors")


def test_experiments(tmp_path):
    with Reader(tmp_path, "unused") as reader:
        reader.follow("learning/experiments.md", "", "Repeat an answer")
    assert "failed batch" in (tmp_path / "bench-results/report.html").read_text(encoding="utf-8")
