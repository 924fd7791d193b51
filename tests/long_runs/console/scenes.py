"""Runs every guided scene in Chromium, and checks its outcome and that it restores the cluster.

pytest collects this file only when it is named explicitly, as `make console` does. Each step saves
screenshots for a desktop and a phone, where its picture must be on the first screen.
"""

import re
from collections.abc import Iterator

import pytest
from harness.tools.console import ConsoleClient, Refused
from harness.tools.scenes import OUTCOMES, outcome
from playwright.sync_api import Browser, Page, expect

from long_runs.console.chromium import (
    DESKTOP,
    PHONE,
    chromium,
    expect_picture_on_first_screen,
    in_other_thread,
    window,
)
from long_runs.console.pictures import GALLERY
from minikafka.console import open_console
from minikafka.console.what_if.glossary import TERMS
from minikafka.console.what_if.scenes import SCENES
from minikafka.testing import Cluster, connect
from minikafka_client import Admin

SceneSteps = list[dict]
"""The scene state that the server sent at each step."""


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    with chromium() as started:
        yield started


@pytest.fixture(scope="module", params=[4, 3], ids="{}-brokers".format)
def cluster(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    racks = {node: {"broker.rack": rack} for node, rack in enumerate("ABCA", 1)}
    own = racks if request.param == 4 else None  # As with `minikafka up --faults --console`.
    with Cluster(request.param, broker_config=own, topics={"mine": 4}) as started:
        yield started


@pytest.fixture
def stage(browser: Browser, cluster: Cluster) -> Iterator[tuple[Page, ConsoleClient]]:
    def state() -> object:
        topics = {
            name: [(p.leader, sorted(p.isr)) for p in own] for name, own in cluster.topics().items()
        }
        return topics, in_other_thread(admin.list_groups), sorted(cluster.pids)

    with connect(Admin, cluster.bootstrap) as admin, open_console(cluster) as console:
        before, client = state(), ConsoleClient(console.url)
        with window(browser) as page:
            page.goto(f"{console.url}#/what-if")
            yield page, client
        client.until(lambda _: state() == before, "about")


def begin(page: Page, name: str) -> None:
    page.get_by_role("link", name=SCENES[name].title).click()
    page.get_by_role("button", name="Start").click()


def take(page: Page, name: str) -> None:
    """Take a step's screenshots, and leave the page at a phone's size."""
    page.set_viewport_size(PHONE["viewport"])
    page.screenshot(path=GALLERY / f"{name}-phone.png", animations="disabled", full_page=True)
    expect_picture_on_first_screen(page)
    page.set_viewport_size(DESKTOP["viewport"])
    page.screenshot(path=GALLERY / f"{name}-desktop.png", animations="disabled", full_page=True)
    page.set_viewport_size(PHONE["viewport"])


def play(page: Page, client: ConsoleClient, name: str) -> SceneSteps:
    steps: SceneSteps = []
    (entry,) = [each for each in client.get("what-if")["scenes"] if each["name"] == name]
    explained = "".join(f"[{term}]" for term, _ in entry["terms"])
    begin(page, name)
    while not steps or steps[-1]["step"]["next"]:
        expect(page.locator("main")).to_contain_text(
            re.compile(f"Step {len(steps) + 1} of|timed out waiting")
        )
        page.wait_for_timeout(1000)  # The diagram updates after the text.
        steps.append(playing := client.get("what-if")["playing"])
        assert playing["failure"] is None
        step = playing["step"]
        explained += "".join(f"[{term}]" for term, _ in step["terms"])
        assert all(f"[{term.name}]" in explained for term in TERMS if term.is_in(step["text"]))
        take(page, f"scene-{name}-{len(playing['picture']['brokers'])}-{len(steps)}")
        page.locator(".story button").click()
    expect(page.get_by_role("link", name="Free play")).to_be_visible()
    assert len(steps) == steps[-1]["stepCount"]
    return steps


def record_states(step: dict) -> dict[str, str]:
    return {each["name"]: each["state"] for each in step["picture"]["letters"]}


def marks(step: dict, number: int = 0) -> tuple[str, list[str]]:
    partition = step["picture"]["partitions"][number]
    return partition["highWatermark"], [each["logEnd"] for each in partition["replicas"]]


def leaders(step: dict) -> list[int]:
    return [each["leader"] for each in step["picture"]["partitions"]]


def labels(step: dict) -> str:
    return "".join(each["label"] for each in step["picture"]["partitions"][0]["records"])


@pytest.mark.parametrize("name", ["keys", "offsets", "retention"])
def test_scene_for_beginners(stage, name):
    assert "Replica" not in play(*stage, name)[-1]["known"]


def test_commit(stage, cluster):
    ways = {
        3: [("0", ["1", "0"]), ("1", ["1", "1"])],
        4: [("0", ["1", "0", "0"]), ("0", ["1", "1", "0"]), ("1", ["1", "1", "1"])],
    }
    steps = play(*stage, "commit")[2:]
    assert [marks(step) for step in steps] == ways[len(cluster.addresses)]
    assert [record_states(step)["hello"] for step in steps[-2:]] == ["waiting", "acknowledged"]


def test_broker_dies(stage, cluster):
    if len(cluster.addresses) < 4:
        stage[0].get_by_role("link", name="A broker dies").click()
        expect(stage[0].locator("main")).to_contain_text("This scene needs 4 brokers")
        return
    first, dead, back, last = play(*stage, "broker-dies")
    assert sorted(leaders(first)) == [1, 2, 3, 4]
    assert len(set(leaders(dead))) == 3
    assert (leaders(back), leaders(last)) == (leaders(dead), leaders(first))
    assert last["picture"]["load"]["failed"] == 0


def test_acks(stage):
    _, before, after, last = play(*stage, "acks")
    assert "".join(state[0] for state in record_states(before).values()) == "aaaaw"
    assert [name for name, state in record_states(after).items() if state != "acknowledged"] == [
        "C",
        "D",
    ]
    assert record_states(after)["C"] == "lost"
    assert (labels(before), labels(last)) == ("ABCDE", "ABE")
    assert (marks(before)[1][0], set(marks(last)[1])) == ("5", {"3"})


def test_two_leaders(stage):
    page, client = stage
    _, split, accepted, diverged, last = play(page, client, "two-leaders")
    assert [marks(step) for step in (split, accepted, diverged, last)] == [
        ("2", ["2", "2", "2"]),
        ("2", ["4", "2", "2"]),
        ("3", ["4", "3", "3"]),
        ("4", ["4", "4", "4"]),
    ]
    (partition,) = diverged["picture"]["partitions"]
    own = partition["replicas"][0]["cutOff"]
    assert (own["isLeader"], own["highWatermark"]) == (True, "2")
    assert own["epoch"] < partition["epoch"]
    assert "".join(each["label"] for each in own["records"]) == "ABCD"
    assert (labels(diverged), labels(last)) == ("ABE", "ABED")
    assert [record_states(diverged)[name] for name in "CD"] == ["acknowledged", "waiting"]
    assert [record_states(last)[name] for name in "CD"] == ["lost", "acknowledged"]
    assert "first in the list of replicas" in split["step"]["text"]


@pytest.mark.parametrize("name", OUTCOMES)
def test_retries(stage, name):
    assert list(map(outcome, play(*stage, name))) == OUTCOMES[name]


def test_rack_fails(stage, cluster):
    if len(cluster.addresses) < 4:
        stage[0].get_by_role("link", name="A rack fails").click()
        expect(stage[0].locator("main")).to_contain_text("at least three racks")
        return
    placed, *later = (step["picture"] for step in play(*stage, "rack-fails"))
    racks = {each["id"]: each["rack"] for each in placed["brokers"]}
    spreads = [
        sorted(racks[r["broker"]] for r in each["replicas"]) for each in placed["partitions"]
    ]
    assert spreads == [["A", "B", "C"]] * 4
    assert [[each["probe"] for each in picture["partitions"]] for picture in later] == [
        ["acknowledged"] * 6,
        ["acknowledged"] * 4 + ["refused"] * 2,
        ["acknowledged"] * 6,
    ]


@pytest.mark.parametrize("is_busy", [False, True], ids=["after-the-step", "during-the-step"])
@pytest.mark.parametrize(("name", "last"), [("two-leaders", 1), ("rack-fails", 2)])
def test_ending_halfway_restores_the_cluster(stage, cluster, name, last, is_busy):
    _, client = stage
    if name == "rack-fails" and len(cluster.addresses) < 4:
        with pytest.raises(Refused, match="three racks"):
            client.post("what-if/begin", name=name)
        return

    def reach(number: int) -> None:
        client.until(lambda s: (s["playing"]["step"] or {}).get("number") == number, "what-if")

    client.post("what-if/begin", name=name)
    for number in range(1, last + 1):
        reach(number)
        client.post("what-if/next", after=number)
    if is_busy:
        client.until(
            lambda s: any(
                "is cut off" in e["text"] or "is killed" in e["text"]
                for e in s["playing"]["timeline"]
            ),
            "what-if",
        )
    else:
        reach(last + 1)
    client.post("what-if/end")
    assert "fenced" not in {each["state"] for each in client.get("cluster")["brokers"]}
    # The page does not wait for a silent broker, so it shows its answer one reading later.
    client.until(lambda page: {each["state"] for each in page["brokers"]} == {"up"}, "cluster")


def test_min_isr(stage):
    *_, alone, last = play(*stage, "min-isr")
    assert (record_states(alone)["X"], record_states(alone)["Y"]) == ("refused", "acknowledged")
    assert int(marks(alone)[0]) + 1 == int(marks(alone)[1][0])
    assert [each["name"] for each in last["picture"]["letters"] if not each["isRead"]] == ["X"]


def test_unclean_election(stage):
    _, alone, offline, elected, last = play(*stage, "unclean-election")
    assert (marks(alone), leaders(offline)) == (("5", ["5", "2"]), [-1])
    assert [name for name, state in record_states(elected).items() if state == "lost"] == [
        "C",
        "D",
        "E",
    ]
    assert marks(last) == ("3", ["3", "3"])
    assert (labels(offline), labels(last)) == ("ABCDE", "ABF")


def test_controller_dies(stage):
    steps = play(*stage, "controller-dies")
    first, second, last = (
        [each["id"] for each in step["picture"]["brokers"] if each["role"] == "active controller"]
        for step in steps
    )
    assert first != second == last != []
    before, after = (step["picture"]["quorumEpoch"] for step in steps[:2])
    assert before < after
    assert f"quorum epoch from {before} to" in steps[1]["step"]["text"]


def test_member_leaves(stage):
    outcomes = {
        each["assignor"]: (
            sum(p["wasStopped"] for p in each["partitions"]),
            any(p["after"] != p["before"] != each["leaver"] for p in each["partitions"]),
        )
        for each in play(*stage, "member-leaves")[-1]["picture"]["handovers"]
    }
    assert outcomes == {
        "range": (4, True),
        "roundrobin": (4, True),
        "sticky": (4, False),
        "cooperative-sticky": (0, False),
        "uniform": (0, False),
    }


def test_free_play(stage, cluster):
    page, _ = stage
    begin(page, "free-play")
    expect(page.locator(".story")).to_contain_text("Your turn")
    for node, fault in ((1, "Cut off"), (1, "Stop"), (2, "Kill"), (3, "Pause")):
        tile = page.locator(".broker").nth(node - 1)
        tile.get_by_role("button", name=fault).click()
        expect(tile).to_contain_text("fenced")
        expect(page.locator(".timeline")).to_contain_text(f"Broker {node} has left the ISR")
        if fault == "Cut off":
            expect(page.locator(".lane:is(.cut-off, .old-leader) .number").first).to_have_text(
                re.compile(r"\d")
            )
            expect(page.locator(".lane.down")).to_have_count(0)
            expect(page.locator(".lane.old-leader")).to_contain_text("still leads in epoch 0")
        take(page, f"free-play-{len(cluster.addresses)}-{fault}")
        tile.get_by_role("button", name="Restore").click()
        expect(page.locator(".partition .badge.good")).to_have_count(3)
    page.get_by_role("button", name="End the scene and clean up").click()
    expect(page.get_by_role("link", name="Free play")).to_be_visible()
