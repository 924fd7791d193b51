"""The drill's rules, without a cluster."""

import pytest

from minikafka.testing.drill.judging import Evidence, Tally
from minikafka.testing.drill.ledger import Input, Ledger
from minikafka.testing.drill.timeline import Entry, shortened
from minikafka.testing.drill.verdicts import named

INPUTS = [Input(10, 0, b"a", b"10"), Input(11, 0, b"b", b"11"), Input(12, 0, b"a", b"12")]


def tally(results, *, inputs=INPUTS, is_behind=False, committed=3, dead=()):
    return Tally(inputs, Evidence(not is_behind, {0: committed}, {0: 3}, results, dead))


def kinds(found, *, strict=True, is_calm=False):
    return [each.kind for each in found.violations(once=strict, ordered=strict, is_calm=is_calm)]


def test_results_are_integers_or_their_text_and_others_are_ignored():
    found = tally([9, 9, None, "x", {"id": 10}, 10, "11\n", b"12", "1" * 5000])
    assert found.is_complete
    assert kinds(found) == []


@pytest.mark.parametrize(
    ("results", "expected"),
    [([11, 10, 12], []), ([12, 11, 10], ["reordered"]), ([10, 11, 12, 10], ["repeated"])],
)
def test_only_promises_are_checked(results, expected):
    assert kinds(tally(results)) == expected
    assert kinds(tally(results), strict=False) == []


def test_a_stall_is_not_a_loss():
    assert tally([10]).shortfall(90)[::2] == ("lost", (11, 12))
    assert tally([10], is_behind=True).shortfall(90)[::2] == ("stuck", (11, 12))
    assert not tally([10, 11, 12], is_behind=True).is_complete


def test_results_of_the_wrong_form_are_shown():
    assert "(10,)" in tally([(10,)]).shortfall(90).text


def test_a_dead_letter_needs_the_unchanged_value():
    found = tally([10], dead=[(None, b"11"), (b"a", b"failed: 12")])
    assert (found.dead, found.missing) == ({11}, [12])
    assert (kinds(found), kinds(found, is_calm=True)) == ([], ["dead_lettered"])


def test_one_dead_letter_does_not_excuse_all_equal_values():
    inputs = [each._replace(value=b"same") for each in INPUTS]
    assert tally([], inputs=inputs, dead=[(b"b", b"same")]).missing == [10, 12]


def test_a_tombstone_excuses_only_the_earlier_records_of_its_key():
    inputs = [*INPUTS, Input(13, 0, b"a", None), Input(14, 0, b"a", b"14")]
    assert tally([], inputs=inputs).missing == [11, 14]


def test_an_aborted_record_must_have_no_result():
    inputs = [INPUTS[0]._replace(is_aborted=True)]
    assert tally([], inputs=inputs).is_complete
    assert kinds(tally([10], inputs=inputs)) == ["read_aborted"]


def test_a_commit_beyond_the_end_is_a_failure():
    assert kinds(tally([10, 11, 12], committed=4)) == ["overcommitted"]


def test_repeated_work_is_no_progress():
    assert (
        tally([10, 10], committed=101).achievements() == tally([10], committed=100).achievements()
    )
    assert tally([10], committed=2).achievements() != tally([10], committed=1).achievements()


def test_equal_keys_share_a_partition_when_the_topic_grows():
    ledger = Ledger(100, lambda n: {"id": n}, lambda n: f"user-{n % 7}", ordered=True)
    inputs = [*ledger.add(4, 2), *ledger.add(4, 3)]
    assert len({(each.key, each.partition) for each in inputs}) == 7
    assert [each.value for each in inputs] == [b'{"id":%d}' % n for n in range(100, 120)]


@pytest.mark.parametrize("key", [None, str, lambda n: None])
def test_every_partition_gets_a_record(key):
    ledger = Ledger(0, str, key, ordered=False)
    assert all({each.partition for each in ledger.add(1, 3)} == {0, 1, 2} for _ in range(20))


def test_records_are_named_in_ranges():
    assert (named([3]), named([9, 3, 7, 8])) == ("record 3", "records 3, 7 to 9")


def test_a_record_that_was_not_accepted_may_arrive_or_not_in_any_order():
    inputs = [INPUTS[0]._replace(is_due=False), *INPUTS[1:]]
    without, late = tally([11, 12], inputs=inputs), tally([11, 12, 10], inputs=inputs)
    assert (without.is_complete, kinds(late)) == (True, [])
    assert late.achievements() == without.achievements()
    assert kinds(tally([10, 10, 11, 12], inputs=inputs)) == ["repeated"]


def test_only_a_later_result_shows_that_a_producer_has_lost_a_record():
    assert tally([10, 12]).producer_shortfall(90, "")[::2] == ("lost", (11,))
    assert tally([11]).producer_shortfall(90, "")[::2] == ("stuck", (10, 12))


def test_a_long_timeline_keeps_the_outages_of_the_failing_round():
    crashes = [Entry("the service exits"), Entry("the service starts")] * 10
    passed = [Entry("cache down", "outage"), *crashes, Entry("handled", "settled")]
    first, second = Entry("api down", "outage"), Entry("api down again", "outage")
    failed = [first, *crashes, second, Entry("a write to outages"), *crashes, Entry("last")]
    lines = shortened([*passed, *failed])
    assert [line for line in lines if "down" in line or "outage" in line] == [first[0], second[0]]
    assert (lines[:2], lines[-1], len(lines) < len(failed)) == (["  ...", "handled"], "last", True)
