"""Tests that the console's history is bounded and marks the periods in which no page was open."""

from minikafka.console.watching.history import LruCache, Rate, Series, Timeline, TimelineEvent
from minikafka.console.watching.rebalances import GroupHistory
from minikafka_client import GroupDescription, MemberDescription, TopicPartition


def test_series_is_bounded_and_keeps_the_latest_point():
    series = Series()
    for at_ms in range(0, 3_000_001, 500):
        series.add(at_ms, at_ms)
    assert len(series.points) == 300
    assert series.points[-1] == (3_000_000, 3_000_000)
    assert series.points[0][0] < 2_500_000


def test_rate_shows_a_gap_instead_of_averaging_over_it():
    rate = Rate()
    for at_ms, end in ((100_000, 0), (102_000, 20), (200_000, 9000), (202_000, 9002)):
        rate.add(at_ms, {"t-0": end})
    assert list(rate.series.points) == [(102_000, 10), (102_000, None), (202_000, 1)]


def test_new_or_truncated_partition_causes_no_rate_spike():
    rate = Rate()
    rate.add(100_000, {"a": 50})
    rate.add(102_000, {"a": 10, "b": 1_000_000})
    assert list(rate.series.points) == [(102_000, 0)]


def test_timeline_marks_gaps_and_filters_by_topic():
    timeline = Timeline()
    subjects = {"__internal": ["__internal-0"], "a": ["a-0"], "b": ["b-0", "b-1", "b-2", "b-3"]}
    timeline.poll(0, [])
    timeline.poll(1000, [])
    timeline.poll(61_000, [TimelineEvent("bad", "No leader for {}.", "", subjects)])
    gap = "Not monitored for 60 s."
    for topic, texts in {
        None: ["No leader for a-0, b-0, b-1 and 3 more.", gap],
        "a": ["No leader for a-0.", gap],
        "c": [gap],
    }.items():
        assert [each["text"] for each in timeline.shown(topic)] == texts


def test_least_recently_used_entry_is_evicted():
    recent = LruCache(2)
    for key in "abac":
        recent.get(key, key.upper)
    assert [recent.get(key, str) for key in "acb"] == ["A", "C", ""]


def test_a_timeline_keeps_fewer_events_if_they_name_very_many_partitions():
    timeline, subjects = Timeline(), {"wide": ["wide-0"] * 30_000}
    for at_ms in range(10):
        timeline.add(at_ms, TimelineEvent("bad", "No leader for {}.", "", subjects))
    assert [each["at"] for each in timeline.shown()] == [9, 8, 7]
    for at_ms in range(200):
        timeline.add(at_ms, TimelineEvent("info", "Topic created: {}.", "", {"a": ["a"]}))
    assert timeline.shown("wide") == []


def test_members_with_the_same_client_id_get_distinct_names():
    history, topic_partition = GroupHistory(), TopicPartition("t", 0)
    for owner in ("rdkafka-0-aaaaaa", "rdkafka-0-bbbbbb"):
        members = [
            MemberDescription(each, None, "rdkafka", "/::1", [topic_partition] * (each == owner))
            for each in ("rdkafka-0-aaaaaa", "rdkafka-0-bbbbbb")
        ]
        history.poll(0, GroupDescription("g", "Stable", "consumer", "uniform", members), 0)
    assert [each["text"] for each in history.timeline.shown()] == [
        "rdkafka (…bbbbbb) was assigned t-0.",
        "rdkafka (…aaaaaa) released t-0.",
    ]


def test_a_large_rebalance_counts_the_members_that_it_does_not_name():
    history = GroupHistory()
    for topic in "ab":
        members = [
            MemberDescription(str(n), None, f"c{n}", "/::1", [TopicPartition(topic, n)])
            for n in range(23)
        ]
        history.poll(0, GroupDescription("g", "Stable", "consumer", "uniform", members), 0)
    texts = [each["text"] for each in history.timeline.shown()]
    assert texts[:2] == ["The same happened to 3 more members.", "c19 was assigned b-19."]
    assert texts[21:23] == ["The same happened to 3 more members.", "c19 released a-19."]


def test_a_sample_is_late_by_the_interval_that_the_previous_sample_announced():
    timeline, series, rate = Timeline(), Series(), Rate()
    # The second sample is on time although its own interval is short, and the fourth is late
    # although its own is long.
    for at_s, every_s in ((100, 60), (160, 2), (162, 2), (200, 60), (260, 60)):
        timeline.poll(at_s * 1000, [], every_s)
        series.add(at_s * 1000, 1, every_s)
        rate.add(at_s * 1000, {"t-0": at_s}, every_s)
    assert [each["text"] for each in timeline.shown()] == ["Not monitored for 38 s."]
    assert [at_ms for at_ms, value in series.points if value is None] == [162_000]
    assert list(rate.series.points) == [(160_000, 1), (162_000, 1), (162_000, None), (260_000, 1)]
