"""Guards every resend against replacing newer values in a compacted topic.

The last value of a key is its state there. Searching for newer values would race with the topic's
producers, so the operator decides.
"""

from collections.abc import Collection
from typing import Final

from minikafka.operations.errors import CompactedTopicError
from minikafka.operations.survey import Survey
from minikafka_client import ResourceType

_POLICY: Final = "cleanup.policy"


async def guard_compacted(survey: Survey, topics: Collection[str], *, is_allowed: bool) -> str:
    """Raise CompactedTopicError if one of `topics` is compacted, or if its configs cannot be read.

    If the operator has allowed such topics, return the error's text as a warning instead. The
    warning is empty if no topic is affected.
    """
    survey = survey.for_optional_data()

    async def is_compacted(topic: str, timeout_ms: float) -> bool:
        configs = await survey.admin.describe_configs(
            ResourceType.TOPIC, topic, keys=[_POLICY], timeout_ms=timeout_ms
        )
        return any("compact" in (each.value or "") for each in configs.values())

    found = await survey.each(topics, "configs of {}".format, is_compacted)
    # The lists are never shortened, because forged dead letters could hide a topic behind others.
    compacted = sorted(each for each in found if found[each])
    unknown = sorted(each for each in topics if each not in found)
    states = []
    if compacted:
        states.append(f"{', '.join(compacted)} {'are' if compacted[1:] else 'is'} compacted")
    if unknown:
        states.append(f"{', '.join(unknown)} may be compacted ({survey.gaps[0]})")
    if not states:
        return ""
    risk = (
        f"{' and '.join(states)}, and in such a topic, a resent record replaces any newer value of "
        "its key, or undoes its deletion"
    )
    if not is_allowed:
        raise CompactedTopicError(risk, (compacted or unknown)[0], is_certain=bool(compacted))
    return risk
