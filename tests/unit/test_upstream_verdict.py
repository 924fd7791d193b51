"""The verdict of `make upstream`: which results are excused, and which fail the run."""

import pytest
from long_runs.upstream.results import Case, read_results
from long_runs.upstream.verdict import (
    EXPECTED,
    Expectation,
    evaluate,
    parse_expectations,
    unknown_patterns,
)

METHOD = "kafka.api.QuotaTest#testRate"
NEEDS_JMX = Expectation("not applicable", "It reads JMX.", ["QuotaTest#testRate"], error="JMX")
DISABLED = Expectation("skipped", "It is disabled.", ["QuotaTest#testRate"], error="@Disabled")
WORDING = Expectation("wording", "The text differs.", ["QuotaTest#testRate"])


def case(status, detail="", number=1, method=METHOD):
    return Case(status, method, str(number), "0", "", detail)


def verdict_of(cases, *expectations):
    return evaluate([cases[0].method], {cases[0].method: cases}, expectations)


@pytest.mark.parametrize(
    ("result", "expectations", "kind"),
    [
        (case("passed"), [], "passed"),
        (case("skipped"), [], "unexpected"),
        (case("skipped", "@Disabled"), [DISABLED], "skipped"),
        (case("crashed", "JMX"), [NEEDS_JMX], "unexpected"),
        (case("failed", "needs [JMX]"), [], "unexpected"),
        (case("failed", "needs [JMX]"), [WORDING, NEEDS_JMX], "not applicable"),
        (case("failed", "timed out"), [NEEDS_JMX], "unexpected"),
        (case("failed", "JMX", method="kafka.UserQuotaTest#testRate"), [NEEDS_JMX], "unexpected"),
        (case("failed", "JMX", method=METHOD + "Limit"), [NEEDS_JMX], "unexpected"),
        (case("wording"), [], "unexpected"),
        (case("wording"), [WORDING], "wording"),
        (case("failed"), [WORDING], "unexpected"),
    ],
)
def test_only_the_listed_failure_is_excused(result, expectations, kind):
    verdict = verdict_of([result], *expectations)
    assert verdict.counts == {kind: 1}
    assert verdict.is_success == (kind != "unexpected")


def test_an_entry_can_name_one_case_of_a_method():
    cases = [case("wording", number=number) for number in (1, 2)]
    verdict = verdict_of(cases, Expectation("wording", "Why.", ["QuotaTest#testRate-2"]))
    assert verdict.unexpected == cases[:1]
    assert "50.0% of 2 applicable cases" in verdict.report()


def test_a_listed_case_that_passes_is_reported():
    verdict = verdict_of([case("passed")], NEEDS_JMX)
    assert verdict.is_success
    assert f"Passed although it is listed: {METHOD}-1" in verdict.report()


@pytest.mark.parametrize("results", [{}, {METHOD: []}])
def test_a_method_without_cases_fails_the_run_unless_it_is_left_out(results):
    assert not evaluate([METHOD], results, [NEEDS_JMX]).is_success
    left_out = Expectation("left out", "Why.", ["QuotaTest#*"])
    assert evaluate([METHOD], results, [left_out]).is_success


def test_the_latest_complete_run_of_a_method_counts(tmp_path):
    statuses = "started failed done started failed started passed done started failed"
    lines = ["\t".join(case(status)) for status in statuses.split()]
    (tmp_path / "results.tsv").write_text("\n".join([*lines, "done\tkafka.a"]))
    assert read_results(tmp_path) == {METHOD: [case("passed")]}


@pytest.mark.parametrize(("number", "status"), [(0, "crashed"), (1, "crashed"), (2, "passed")])
def test_a_traceback_of_one_of_its_nodes_fails_a_case(tmp_path, number, status):
    lines = ["\t".join(case(each)) for each in ("started", "passed", "done")]
    (tmp_path / "results.tsv").write_text("\n".join(lines))
    logs = tmp_path / f"logs/{METHOD}-{number}"
    logs.mkdir(parents=True)
    (logs / "3000.log").write_text("ERROR FETCH v17 failed\n  Traceback (most recent call last):\n")
    assert [each.status for each in read_results(tmp_path)[METHOD]] == [status]


def test_mistakes_in_the_list_are_found():
    assert parse_expectations(EXPECTED.read_text())
    listed = Expectation("wording", "Why.", ["QuotaTest#testRate-2", "QuotaTest#testGone"])
    assert unknown_patterns([METHOD], [listed]) == ["QuotaTest#testGone"]
    with pytest.raises(ValueError, match="kinds"):
        Expectation("flaky", "Why.", [METHOD])
