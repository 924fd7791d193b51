"""Returns to 0.13.0 with and without the steps in the upgrade guide's section "Going back".

The tests of the changelog's rows try its other steps, each beside the default that it concerns.
"""

import pytest
from harness.brokers.broker import wait_for_output
from harness.waiting import wait_until
from operating.changed_defaults.conditions import (
    DAY_MS,
    FREQUENT_CHECKS,
    abandon_groups,
    create_dead_letter_topic,
    first_offset,
    groups_with_offsets,
    import_old_records,
    reject_a_job,
    wait_for_retention,
)


@pytest.mark.parametrize("is_prepared", [False, True], ids=["steps skipped", "steps taken"])
def test_imports_offsets_and_dead_letters(is_prepared: bool, old, new, node) -> None:
    abandon_groups(old, node, FREQUENT_CHECKS)
    new.serve(node)
    import_old_records(node, "imports")
    reject_a_job(new, "jobs")
    wait_for_output(node, "dlq.jobs")
    wait_until(lambda: groups_with_offsets(node) == {"archive"})
    if is_prepared:
        new.run(f"minikafka configs alter topic imports --set retention.ms={60 * DAY_MS}")
        node.configure(FREQUENT_CHECKS | {"offsets.retention.minutes": str(30 * 24 * 60)})
        create_dead_letter_topic(new, "jobs")

    old.serve(node)
    old.run("minikafka consume jobs --share jobs -e")
    wait_for_retention(node)
    if is_prepared:
        assert (first_offset(node, "imports"), groups_with_offsets(node)) == (0, {"archive"})
        old.run("minikafka consume dlq.jobs -c 1")
    else:
        assert first_offset(node, "imports") == 1
        wait_until(lambda: not groups_with_offsets(node))
        wait_for_output(node, "without a dead letter")
