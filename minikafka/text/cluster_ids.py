r"""Compares the spellings of a cluster id.

Kafka stores the id `abc==` in `meta.properties` as `abc\=\=`. minikafka 0.9.0 and earlier took
those backslashes for a part of the id, so both forms occur in clusters and in start scripts. Nodes
never treat the two as equal, because Kafka and those releases would not.
"""

from typing import Final

from minikafka.text.properties import PropertiesError, parse_properties

BACKSLASH_ADVICE: Final = (
    "minikafka 0.9.0 and earlier took the backslashes in meta.properties for a part of the id. "
    "Keep all data. Either restart all nodes together on this version, with the same cluster.id "
    "line in every meta.properties, or double the backslashes in that line on each stopped node "
    "as you upgrade it, and undo that to go back. If you pass --cluster-id, copy it from that "
    "line, but for empty directories from `minikafka storage info` on a working node."
)


def names_cluster(given: str, cluster_id: str) -> bool:
    """Return whether an argument is a cluster's id, or its spelling in `meta.properties`."""
    try:
        return given == cluster_id or parse_properties(f"id={given}")["id"].strip() == cluster_id
    except PropertiesError:
        return False


def differ_only_in_backslashes(one: str | None, other: str | None) -> bool:
    """Return whether two known ids are different readings of the same id."""
    if one is None or other is None or one == other or "\\" not in one + other:
        return False
    is_escaped = names_cluster(one, other) or names_cluster(other, one)  # As in `\u00e9`.
    return is_escaped or one.replace("\\", "") == other.replace("\\", "")


def may_be_misread(cluster_id: str) -> bool:
    """Return whether an id has a character before which Kafka writes a backslash."""
    return any(letter in cluster_id for letter in "\\=:#!")


def explain_backslashes(one: str, other: str) -> str | None:
    """Return the problem and its remedy if two ids differ only in backslashes, or else None."""
    if not differ_only_in_backslashes(one, other):
        return None
    return f"the cluster ids {one} and {other} differ only in backslashes. {BACKSLASH_ADVICE}"
