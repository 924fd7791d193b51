"""Checks the manual's examples of security settings. `make operating` runs the recipe."""

import re

from harness.guides import blocks

PAGES = ("operating/cluster.md", "reference/security.md")


def test_no_example_leaves_the_controller_listener_open() -> None:
    examples = [each.text for page in PAGES for each in blocks(page)]
    protocols = [
        (found[1], each) for each in examples if (found := re.search(r"CONTROLLER:(\w+)", each))
    ]
    assert len(protocols) == 3
    for protocol, example in protocols:
        assert protocol == "SASL_SSL" or (
            protocol == "SSL" and "\nssl.client.auth=required" in example
        )


def test_the_production_cluster_keeps_more_than_one_copy_of_a_record() -> None:
    (settings,) = blocks("operating/cluster.md", "4. Write the settings")
    assert {"default.replication.factor=3", "min.insync.replicas=2"} <= set(settings.text.split())
