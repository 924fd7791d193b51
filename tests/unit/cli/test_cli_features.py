"""Compares `storage version-mapping` and `feature-dependencies` with Kafka's recorded output."""

import pytest

from minikafka.cli.main import main

MAPPING = """\
metadata.version={}
kraft.version={}
transaction.version={}
group.version={}
eligible.leader.replicas.version={}
share.version={}
streams.version={}
"""


@pytest.mark.parametrize(
    ("words", "levels"),
    [
        ([], ("33 (4.4-IV2)", 1, 2, 1, 1, 2, 1)),
        (["-r", "4.3"], ("30 (4.3)", 1, 2, 1, 1, 1, 1)),
        (["-r", "3.3-IV3"], ("7 (3.3-IV3)", 0, 0, 0, 0, 0, 0)),
        (["-r", "3.9"], ("21 (3.9)", 1, 0, 0, 0, 0, 0)),
        (["-r", "4.0-IV1"], ("23 (4.0-IV1)", 1, 0, 1, 0, 0, 0)),
        (["--release-version", "4.1.0"], ("27 (4.1.0)", 1, 2, 1, 1, 0, 0)),
    ],
)
def test_version_mapping_matches_kafka(
    capfd: pytest.CaptureFixture[str], words: list[str], levels: tuple[str | int, ...]
) -> None:
    assert main(["storage", "version-mapping", *words]) == 0
    assert capfd.readouterr().out == MAPPING.format(*levels)


def test_unknown_release_is_rejected(capfd: pytest.CaptureFixture[str]) -> None:
    assert main(["storage", "version-mapping", "-r", "3.3-IV2"]) == 1
    assert "Unknown metadata.version '3.3-IV2'. Supported" in capfd.readouterr().err


def test_feature_dependencies_match_kafka(capfd: pytest.CaptureFixture[str]) -> None:
    elr = "eligible.leader.replicas.version=1"
    words = ["-f", "metadata.version=30", "-f", elr, "-f", "group.version = 1"]
    assert main(["storage", "feature-dependencies", *words]) == 0
    assert capfd.readouterr().out == (
        "metadata.version=30 (4.3-IV0) has no dependencies.\n"
        f"{elr} requires:\n    metadata.version=23 (4.0-IV1)\n"
        "group.version=1 has no dependencies.\n"
    )


@pytest.mark.parametrize(
    ("word", "message"),
    [
        ("group.version", "Invalid feature format: group.version. Expected format: 'feature="),
        ("group.version=x", "Invalid version format: x for feature group.version"),
        ("group.version=2", "Feature level 2 is not supported for feature group.version"),
        ("metadata.version=6", "Unknown metadata.version 6"),
        ("nonsense=1", "Unknown feature: nonsense"),
    ],
)
def test_invalid_features_are_rejected(
    capfd: pytest.CaptureFixture[str], word: str, message: str
) -> None:
    words = ["-f", "share.version=1", "-f", word]
    assert main(["storage", "feature-dependencies", *words]) == 1
    printed = capfd.readouterr()
    assert printed.out == "share.version=1 has no dependencies.\n"
    assert message in printed.err
