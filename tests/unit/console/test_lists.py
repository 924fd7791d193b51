"""Tests the order of the console's lists, and the comparison of schemas."""

from random import Random

import pytest

from minikafka.console.arguments import Arguments
from minikafka.console.views.differences import differences


@pytest.mark.parametrize(("sort", "order"), [("", "abcd"), ("lag", "cadb"), ("-lag", "adcb")])
def test_unknown_figures_come_last_and_ties_keep_their_order(sort, order):
    lags = {"a": 5, "b": None, "c": 0, "d": 5}
    assert "".join(Arguments({"sort": sort}).in_order("abcd", {"lag": lags.get})) == order


@pytest.mark.parametrize("size", [0, 3, 40, 400, 4000])
def test_differences_account_for_every_line(size):
    random = Random(size)
    old = [str(random.randrange(30)) for _ in range(size)]
    new = [*(each if random.random() < 0.95 else "changed" for each in old), "added"]
    found = differences(old, new)
    for text, absent in ((old, "added"), (new, "removed")):
        at = 0
        for kind, line in found:
            if kind == "skipped":
                at += int(line.split()[0].replace(",", ""))
            elif kind != absent:
                assert text[at] == line
                at += 1
        assert at == len(text)


def test_differences_show_only_the_lines_near_a_change():
    old = [str(number) for number in range(10_000)]
    found = differences(old, [*old[:5000], "new", *old[5001:]])
    assert [kind for kind, _ in found].count("same") == 8
    assert found[5:7] == [("removed", "5000"), ("added", "new")]
    assert differences(old, old) == []
