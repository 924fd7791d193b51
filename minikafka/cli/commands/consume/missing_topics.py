"""Handles the topics that `minikafka consume` is asked to read but that do not exist.

The command never creates a topic, because that would hide a mistyped name.
"""

from collections.abc import Sequence

from minikafka.cli.connecting.selection import missing_topics, require_topics
from minikafka.cli.terminal.output import print_message
from minikafka.operations import Survey


async def topics_to_await(survey: Survey, topics: Sequence[str], *, ends: bool) -> list[str]:
    """Return the topics that do not exist yet, and print a notice that the command is waiting for
    each of them.

    `ends` is true if the command will exit at the end of its input, as with `--exit`. The command
    does not wait in that case, so a missing topic raises ToolError.
    """
    if ends:
        await require_topics(survey, topics)
        return []
    missing = await missing_topics(survey, topics)
    for name in missing:
        print_message(f"minikafka consume: the topic {name} does not exist; waiting for it")
    return missing
