"""Each row of the table has a test, and the steps that come first lead it."""

from operating.changed_defaults import test_clients, test_commands, test_nodes, test_security
from operating.changed_defaults.rows import table


def test_each_row_is_tried() -> None:
    tried = {
        mark.args[1][0]
        for module in (test_clients, test_commands, test_nodes, test_security)
        for name, test in vars(module).items()
        if name.startswith("test_")
        for mark in test.pytestmark
        if mark.args[:1] == ("row",)
    }
    assert [each.who for each in table() if each not in tried] == []


def test_the_first_steps_lead_the_table() -> None:
    is_first = ["First" in each.way_forward for each in table()]
    assert is_first == sorted(is_first, reverse=True)
