"""Diagnoses share groups whose dead-letter topic the brokers cannot write to (KIP-1191).

Most mistakes show only when a broker has a dead letter to write. If the topic stays unusable, the
broker archives the failed record without writing the dead letter.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Final, NamedTuple

from minikafka.doctor.findings import Finding
from minikafka.doctor.judging.broker_permissions import (
    PERMISSION_KEYS,
    may_write,
    possible_principals,
)
from minikafka.doctor.judging.wording import command, named, set_config, some
from minikafka.protocol.topic_names import illegal_name_reason
from minikafka.server.broker_services.share.dead_letters.records import max_bytes_without_copy
from minikafka.server.metadata.features import SHARE_VERSION

if TYPE_CHECKING:
    from minikafka_client import Acl, FeatureLevels

TOPIC_NAME: Final = "errors.deadletterqueue.topic.name"
_COPY: Final = "errors.deadletterqueue.copy.record.enable"
_ENABLE: Final = "errors.deadletterqueue.group.enable"
_PREFIX: Final = "errors.deadletterqueue.topic.name.prefix"
_AUTO_CREATE: Final = "errors.deadletterqueue.auto.create.topics.enable"
_POLICY: Final = "cleanup.policy"
_MAX_BYTES: Final = "max.message.bytes"
_BROKER_DEFAULTS: Final = {_POLICY: "log.cleanup.policy", _MAX_BYTES: "message.max.bytes"}
_USUAL_MAX_BYTES: Final = 1_048_588
GROUP_KEYS: Final = (TOPIC_NAME, _COPY)
TOPIC_KEYS: Final = (_ENABLE, _POLICY, _MAX_BYTES)
BROKER_KEYS: Final = (_PREFIX, _AUTO_CREATE, *_BROKER_DEFAULTS.values(), *PERMISSION_KEYS)
_SHARE_VERSION_OF_DEAD_LETTERS: Final = 2


class DeadLetterSetup(NamedTuple):
    """The configs and ACLs that determine whether dead letters can be written.

    `groups` holds the configs of the groups that have a dead-letter topic, and `topics` holds the
    configs of those topics. `missing` lists the dead-letter topics that do not exist. Configs and
    ACLs that could not be fetched are omitted.
    """

    groups: Mapping[str, Mapping[str, str]]
    topics: Mapping[str, Mapping[str, str]]
    missing: frozenset[str]
    brokers: Mapping[int, Mapping[str, str]]
    cluster_acls: Sequence[Acl]
    topic_acls: Mapping[str, Sequence[Acl]]


def judge_dead_letters(
    setup: DeadLetterSetup, features: Mapping[str, FeatureLevels]
) -> Iterator[Finding]:
    """Yield a finding for each reason why the dead letters of some groups are lost."""
    by_topic: dict[str, list[str]] = {}
    for group_id, configs in setup.groups.items():
        by_topic.setdefault(configs[TOPIC_NAME], []).append(group_id)
    levels = features.get(SHARE_VERSION)
    if by_topic and levels and (levels.finalized or 0) < _SHARE_VERSION_OF_DEAD_LETTERS:
        upgrade = command("cluster", "features", "--upgrade", f"{SHARE_VERSION}=2")
        yield Finding(
            "dead-letters-off",
            f"The brokers write no dead letters for {named('group', setup.groups)}, because the "
            f"feature {SHARE_VERSION} is below level 2.",
            f"Once all nodes support that level, run {upgrade}.",
            tuple(setup.groups),
        )
    for topic, groups in sorted(by_topic.items()):
        for reason, remedy in _faults(setup, topic):
            problem = (
                f"The dead letters of {named('group', groups)} can be lost, because the "
                f"dead-letter topic {topic} {reason}."
            )
            yield Finding("dead-letter-topic", problem, remedy, (topic, *groups))
        if any("compact" in each for each in _values(setup, topic, _POLICY)):
            yield _compacted(setup, topic, groups)
        yield from _too_small(setup, topic, groups)
        yield from _denied(setup, topic, groups)


def _values(setup: DeadLetterSetup, topic: str, key: str) -> list[str]:
    """Return the value of a topic config, or the defaults of the brokers that would create the
    topic if it is missing.
    """
    if topic in setup.missing:
        creators = (each for each in setup.brokers.values() if each.get(_AUTO_CREATE) == "true")
        found = [each.get(_BROKER_DEFAULTS[key]) for each in creators]
    else:
        found = [setup.topics.get(topic, {}).get(key)]
    return [each for each in found if each]


def _correction(setup: DeadLetterSetup, topic: str, key: str, value: object) -> str:
    """Return the advice to set a topic config, or to create a missing topic with that config."""
    if topic not in setup.missing:
        return f"Run {set_config(topic, key, value)}."
    create = command("topics", "create", topic, "-c", f"{_ENABLE}=true", "-c", f"{key}={value}")
    return f"Run {create} before a broker creates the topic with its own defaults."


def _faults(setup: DeadLetterSetup, topic: str) -> Iterator[tuple[str, str]]:
    """Yield a reason and a remedy for each problem that keeps brokers from writing dead letters to
    `topic`.
    """
    if illegal_name_reason(topic):
        yield "has an invalid name", f"Correct the group config {TOPIC_NAME}."
        return
    brokers = setup.brokers.values()
    for prefix in sorted({each.get(_PREFIX, "") for each in brokers}):
        if not topic.startswith(prefix):
            yield (
                f'does not begin with "{prefix}"',
                f"Set the group config {TOPIC_NAME} to a name with that prefix, or change the "
                f"broker setting {_PREFIX}.",
            )
            return  # Advice to create or alter the topic would contradict this remedy.
    if topic in setup.missing and any(each.get(_AUTO_CREATE) == "false" for each in brokers):
        yield (
            "does not exist",
            f"Run {command('topics', 'create', topic, '-c', f'{_ENABLE}=true')}, or set the "
            f"broker setting {_AUTO_CREATE}=true.",
        )
    if setup.topics.get(topic, {}).get(_ENABLE) == "false":
        yield "does not allow dead letters", f"Run {set_config(topic, _ENABLE, 'true')}."


def _compacted(setup: DeadLetterSetup, topic: str, groups: list[str]) -> Finding:
    """Return the finding that a dead-letter topic is compacted.

    A compacted topic rejects records without a key. If all of `groups` copy the original key into
    their dead letters, the finding is a note instead of a problem.
    """
    keyless = [each for each in groups if setup.groups[each].get(_COPY) != "true"]
    loss = (
        f"rejects all dead letters of {named('group', keyless)}, because they have no key"
        if keyless
        else "rejects dead letters without a key, and keeps only the last dead letter for each key"
    )
    return Finding(
        "dead-letter-topic",
        f"The dead-letter topic {topic} is compacted, so it {loss}.",
        _correction(setup, topic, _POLICY, "delete"),
        (topic, *(keyless or groups)),
        is_note=not keyless,
    )


def _too_small(setup: DeadLetterSetup, topic: str, groups: list[str]) -> Iterator[Finding]:
    needed = max(map(max_bytes_without_copy, groups))
    limit = min(map(int, _values(setup, topic, _MAX_BYTES)), default=needed)
    if limit < needed:
        yield Finding(
            "dead-letter-topic",
            f"The dead-letter topic {topic} accepts at most {limit} bytes, but a dead letter of "
            f"{named('group', groups)} can need {needed} bytes even without a key and a value. "
            "Dead letters that do not fit are lost.",
            _correction(setup, topic, _MAX_BYTES, _USUAL_MAX_BYTES),
            (topic, *groups),
        )


def _denied(setup: DeadLetterSetup, topic: str, groups: list[str]) -> Iterator[Finding]:
    """Yield a finding if the ACLs keep the brokers from writing to a dead-letter topic.

    The finding is only a note if some of the principals that the brokers may have are allowed.
    """
    if (acls := setup.topic_acls.get(topic)) is None:
        return
    for configs in setup.brokers.values():
        principals = possible_principals(configs, setup.cluster_acls)
        if not (denied := sorted(p for p in principals if not may_write(p, configs, acls))):
            continue
        is_certain = len(denied) == len(principals)
        principal = denied[0] if len(denied) == 1 else "BROKER_PRINCIPAL"
        grant = command(
            "acls", "add", "--allow-principal", principal, "--operation", "Write", "--topic", topic
        )
        yield Finding(
            "dead-letter-acl",
            f"The ACLs do not allow {some(denied)} to write to the dead-letter topic {topic}. "
            f"The dead letters of {named('group', groups)} can be lost "
            f"{'because' if is_certain else 'if'} the brokers connect to each other as "
            f"{'that principal' if len(denied) == 1 else 'one of those principals'}.",
            f"Run {grant}, and remove any ACL that denies this operation.",
            (topic, *groups),
            is_note=not is_certain,
        )
