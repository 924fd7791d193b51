"""Warns before a command damages a protected topic that the user has named."""

from collections.abc import Iterable

from minikafka.cli.terminal.confirmation import confirm
from minikafka.operations.topic_changes import PROTECTED_TOPICS


async def confirm_protected(topics: Iterable[str], action: str, *, yes: bool) -> None:
    """Warn about each protected topic, and ask as `confirm` does. `action` is the subject of the
    warning, such as "Deleting".
    """
    for name in sorted(PROTECTED_TOPICS.keys() & topics):
        await confirm(f"{action} {name} can lose data: {PROTECTED_TOPICS[name]}.", yes=yes)
