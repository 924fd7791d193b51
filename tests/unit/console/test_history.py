"""What the console remembers is bounded, and says where nobody was watching."""

from minikafka.console.watching.history import Happening, Rate, Recent, Series, Timeline


def test_a_series_is_bounded_and_ends_in_the_present():
    series = Series()
    for at_ms in range(0, 3_000_001, 500):
        series.add(at_ms, at_ms)
    assert len(series.points) == 300
    assert series.points[-1] == (3_000_000, 3_000_000)
    assert series.points[0][0] < 2_500_000


def test_a_rate_has_a_gap_in_the_place_of_an_average():
    rate = Rate()
    for at_ms, end in ((100_000, 0), (102_000, 20), (200_000, 9000), (202_000, 9002)):
        rate.add(at_ms, {"t-0": end})
    assert list(rate.series.points) == [(102_000, 10), (102_000, None), (202_000, 1)]


def test_a_partition_that_returns_or_is_truncated_is_no_burst():
    rate = Rate()
    rate.add(100_000, {"a": 50})
    rate.add(102_000, {"a": 10, "b": 1_000_000})
    assert list(rate.series.points) == [(102_000, 0)]


def test_a_timeline_tells_of_its_gap_and_of_one_topic():
    timeline = Timeline()
    subjects = {"__internal": ["__internal-0"], "a": ["a-0"], "b": ["b-0", "b-1", "b-2", "b-3"]}
    timeline.look(0, [])
    timeline.look(1000, [])
    timeline.look(61_000, [Happening("bad", "No leader for {}.", "", subjects)])
    gap = "Not watched for 60 s."
    for topic, texts in {
        None: ["No leader for a-0, b-0, b-1 and 3 more.", gap],
        "a": ["No leader for a-0.", gap],
        "c": [gap],
    }.items():
        assert [each["text"] for each in timeline.shown(topic)] == texts


def test_what_was_not_used_for_longest_is_dropped():
    recent = Recent(2)
    for key in "abac":
        recent.get(key, key.upper)
    assert [recent.get(key, str) for key in "acb"] == ["A", "C", ""]
