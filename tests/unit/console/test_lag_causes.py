"""Tests how the console explains a group's lag."""

import pytest

from minikafka.console.views.lag_causes import Trend, lag_causes, trend_of, verdict
from minikafka.console.watching.progress import Progress, StandaloneWatch
from minikafka.console.watching.session import History
from minikafka.operations import GroupLag, PartitionProgress
from minikafka_client import GroupDescription, MemberDescription, TopicPartition


def group(*lags: int, owner: str | None = "m", state: str = "Stable") -> GroupLag:
    partitions = [
        PartitionProgress(TopicPartition("t", number), 0, lag, lag, owner)
        for number, lag in enumerate(lags)
    ]
    members = [] if state == "Empty" else [MemberDescription("m", None, "c", "/::1", [])]
    return GroupLag(GroupDescription("g", state, "consumer", "", members), partitions, "consumer")


@pytest.mark.parametrize(
    ("lagging", "trend", "titles"),
    [
        (group(0, 0, owner=None, state="Empty"), None, []),
        (group(5, 5, owner=None, state="Empty"), Trend(30, 0, 0), ["no members"]),
        (group(5, 5, owner=None, state="PreparingRebalance"), None, ["rebalancing"]),
        (group(500, 5, owner=None), None, ["unassigned partitions"]),
        (group(500, 5), None, ["mostly one partition"]),
        (group(3, 0), None, []),
        (group(50, 50), Trend(30, 0, 100), []),
        (group(500, 500), Trend(30, 300, 200), ["too slow"]),
        (group(500, 500), Trend(30, 300, -200), ["catching up"]),
        (group(500, 500), Trend(30, 300, 10), ["not catching up"]),
        (group(25, 25), Trend(30, 300, 50), []),
    ],
)
def test_cause_of_lag(lagging, trend, titles):
    assert [each.title for each in lag_causes(lagging, trend)] == titles


@pytest.mark.parametrize("break_off", [None, 900])
def test_trend_starts_again_after_a_gap_or_a_reset(break_off):
    commits = [(0, 0), (10_000, break_off), (20_000, 10), (30_000, 20), (40_000, 50)]
    lags = [(at_ms, at_ms / 1000) for at_ms, _ in commits]
    assert trend_of(commits, lags) == Trend(20, 40, 20)
    assert trend_of(commits[:-1], lags[:-1]) is None


def at(*positions: tuple[int | None, int], members: str = "m") -> GroupLag:
    """Return a group at the (offset, end) of each partition. Each letter names a member."""
    owners = (members * len(positions)) or [None] * len(positions)
    partitions = [
        PartitionProgress(TopicPartition("t", n), offset, end, offset and end - offset, owners[n])
        for n, (offset, end) in enumerate(positions)
    ]
    described = [MemberDescription(name, None, "c", "/::1", []) for name in members]
    return GroupLag(GroupDescription("g", "Stable", "consumer", "", described), partitions, "")


def causes_by_second(state_at, seconds: int, blocked_at=lambda _: ()) -> list[dict[str, str]]:
    """Poll a group once per second, and return the lines that its page shows each time."""
    progress, watch, commits, lags, pages = Progress(), StandaloneWatch(), [], [], []
    for second in range(seconds):
        now, at_ms, blocked = state_at(second), second * 1000, blocked_at(second)
        watch.poll(at_ms, now)
        progress.poll(at_ms, now := watch.attributed(at_ms, now))
        progress.excuse(at_ms, blocked)
        commits.append((at_ms, sum(each.offset or 0 for each in now.partitions)))
        lags.append((at_ms, now.total_lag))
        trend, waits_s = trend_of(commits, lags, progress.since_ms), progress.waits_s(at_ms)
        history = {
            "standstills_s": progress.standstills_s(at_ms),
            "keeps_losing_members": progress.keeps_losing_members,
        }
        causes = dict(lag_causes(now, trend, blocked, waits_s, progress.patience_s, **history))
        pages.append(causes or dict([verdict(now, trend, waits_s)[1:]]))
    return pages


def titles_by_second(*arguments) -> list[str]:
    return [" + ".join(each) for each in causes_by_second(*arguments)]


def test_a_consumer_that_hangs_at_lag_zero_is_never_green():
    titles = titles_by_second(lambda s: at((1, 1 + 50 * max(0, s - 20))), 90)
    assert titles == ["keeping up"] * 21 + ["measuring"] * 12 + ["no progress"] * 57


def test_earlier_commits_do_not_speak_for_a_consumer_that_hangs():
    titles = titles_by_second(lambda s: at((1 + 50 * min(s, 40), 2 + 50 * s)), 90)
    assert titles[40] == "keeping up"
    assert titles[47:] == ["measuring"] * 5 + ["no progress"] * 38


def test_a_busy_member_does_not_hide_a_stuck_one():
    titles = titles_by_second(lambda s: at((1 + 50 * s, 2 + 50 * s), (1, 3), members="ab"), 20)
    assert titles == ["measuring"] * 12 + ["no progress"] * 8


@pytest.mark.parametrize("every_s", [1, 5])
def test_a_member_that_works_through_one_partition_first_is_not_stuck(every_s):
    def state_at(second: int) -> GroupLag:
        done = 9 * (second // every_s * every_s)
        return at(*((1 + min(max(0, done - before), 900), 901) for before in (0, 900)))

    pages = causes_by_second(state_at, 210)
    assert not any("no progress" in each for each in pages)
    assert [*pages[20]] == ["catching up", "busy elsewhere"]
    assert "offsets in t-1 are not moving" in pages[20]["busy elsewhere"]


def test_a_member_that_does_not_turn_to_its_next_partition_is_stuck():
    titles = titles_by_second(lambda s: at((1 + 9 * min(s, 100), 901), (1, 50)), 120)
    assert [each.startswith("no progress") for each in titles] == [False] * 111 + [True] * 9


def test_a_member_that_is_stuck_in_some_partitions_is_not_too_slow():
    def state_at(second: int) -> GroupLag:
        end = 2 + 10 * second
        return at((1 + 50 * (second // 5), end), *[(min(end - 1, 301), end)] * 2)

    pages = causes_by_second(state_at, 120)
    assert {title for each in pages for title in each} == {"measuring", "keeping up", "no progress"}
    assert "offsets in t-1, t-2 have not moved" in pages[-1]["no progress"]


def test_a_consumer_that_hangs_before_its_first_commit_makes_no_progress():
    titles = titles_by_second(lambda s: at((None, 900 + max(0, s - 30))), 44)
    assert titles == ["no committed offset"] * 42 + ["no progress + no committed offset"] * 2


def test_a_consumer_without_a_commit_in_a_quiet_log_may_have_started_at_its_end():
    pages = causes_by_second(lambda s: at((1 + s, 1 + s), (None, 900)), 90)
    assert {title for each in pages for title in each} == {"no committed offset"}
    hints = ["may be stuck" in each["no committed offset"] for each in pages]
    assert hints == [False] * 12 + [True] * 78


@pytest.mark.parametrize(("every_s", "until_s"), [(1, 12), (5, 12), (30, 60), (60, 70)])
def test_commits_without_members_show_a_standalone_consumer_until_they_stop(every_s, until_s):
    def state_at(second: int) -> GroupLag:
        return at((1 + min(second, 180) // every_s, 900), members="")

    titles = [next(iter(each)) for each in causes_by_second(state_at, 260)]
    running = ["standalone consumer"] * (180 + until_s - 2 * every_s)
    assert titles == ["no members"] * 2 * every_s + running + ["no members"] * (80 - until_s)


def test_a_standalone_consumer_can_be_too_slow():
    titles = titles_by_second(lambda s: at((1 + s, 9 + 50 * s), members=""), 30)
    assert titles[-1] == "standalone consumer + too slow"


@pytest.mark.parametrize(
    "states",
    [
        [(1, ""), (500, ""), (500, "")],
        [(500, ""), (1, ""), (500, ""), (1, "")],
        [(1, "m"), (5, "m"), (9, ""), (500, "")],
    ],
)
def test_a_reset_or_a_last_commit_is_no_standalone_consumer(states):
    titles = titles_by_second(lambda s: at((states[s][0], 900), members=states[s][1]), len(states))
    assert titles[-1] == "no members"


def test_the_consoles_own_resets_are_no_standalone_consumer():
    watch = StandaloneWatch()
    for second in range(5):
        watch.expect_reset(1000 * second)
        watch.poll(1000 * second, at((1 + second, 900), members=""))
    assert not watch.is_running(5000)


@pytest.mark.parametrize(("step", "title"), [(0, "rebalancing"), (1, "measuring")])
def test_members_that_keep_rejoining_are_reported_unless_they_commit(step, title):
    members = ["a", "", "b", "", "c"]
    pages = causes_by_second(lambda s: at((1 + step * s, 900), members=members[s]), 5)
    assert [[*each] for each in pages[2::2]] == [["measuring"], [title]]
    assert all("max.poll.interval.ms" in each["no members"] for each in pages[1::2])


def test_restarts_behind_a_transaction_marker_are_not_held_against_the_next_record():
    members = ["a", "", "b", "", "c", "c"]
    titles = titles_by_second(lambda s: at((1, 2 if s < 5 else 9), members=members[s]), 6)
    assert titles[4:] == ["measuring"] * 2


def test_a_group_whose_members_have_settled_is_no_longer_rebalancing():
    members = ["a", "", "b", "", "c"]
    titles = titles_by_second(lambda s: at((1, 900), members=members[min(s, 4)]), 610)
    assert (titles[600], titles[-1]) == ("rebalancing + no progress", "no progress")


def test_watches_survive_a_list_of_thousands_of_groups():
    history = History()
    for second in range(3):
        state = at((1 + second, 900), members="")
        for name in map(str, range(10_000)):
            history.standalone(name).poll(1000 * second, state)
    assert history.standalone("0").is_running(3000)


def test_the_wait_for_transactions_says_nothing_about_the_consumer():
    """Two transactions end after 20 and 40 seconds, and each commit follows 4 seconds later."""

    def state_at(second: int) -> GroupLag:
        return at((1 if second < 24 else 1001 if second < 44 else 2003, 2003))

    titles = titles_by_second(state_at, 50, lambda s: [("t", 0)] * (s % 24 < 20 and s < 40))
    blocked, free = ["open transaction"], ["measuring"] * 4
    assert titles == blocked * 20 + free + blocked * 16 + free + ["keeping up"] * 6


def test_a_share_group_that_works_behind_one_open_record_makes_progress():
    def state_at(second: int) -> GroupLag:
        row = PartitionProgress(TopicPartition("t", 0), 1, 900, 899 - min(second, 30), "m")
        return at()._replace(partitions=[row], group_type="share")

    assert titles_by_second(state_at, 50).index("no progress") == 42


def test_automatic_commits_stay_green():
    titles = titles_by_second(lambda s: at((1 + 250 * (s // 5), 2 + 50 * s)), 90)
    assert set(titles[15:]) == {"keeping up"}


@pytest.mark.parametrize("every_s", [15, 25, 30, 45, 60])
def test_rare_commits_are_no_stall_until_they_stop(every_s):
    def state_at(second: int) -> GroupLag:
        committed_at = min(second, 300) // every_s * every_s
        return at((1 + 50 * committed_at, 2 + 50 * second))

    titles = titles_by_second(state_at, 380)
    assert set(titles[every_s:300]) == {"keeping up", "measuring"}
    assert "keeping up" not in titles[307:]
    assert set(titles[370:]) == {"no progress"}


@pytest.mark.parametrize(
    "before", [at((1, 900), members=""), at((1, 900), members="x"), at((None, 900))]
)
def test_a_reset_or_a_first_commit_is_not_progress(before):
    titles = titles_by_second(lambda s: before if s < 20 else at((661, 900)), 40)
    assert titles[20:] == ["measuring"] * 12 + ["no progress"] * 8


def test_markers_are_no_backlog_until_the_log_grows():
    progress, stalled = Progress(), at((4, 7))
    progress.poll(0, stalled)
    progress.stalls["t", 0].has_record = False
    progress.poll(60_000, stalled)
    assert progress.without_markers(stalled).total_lag == 0
    progress.poll(61_000, grown := at((4, 8)))
    assert progress.without_markers(grown).total_lag == 4
    assert progress.waits_s(61_000) == {("t", 0): 0}
