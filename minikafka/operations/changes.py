"""Applies a change that takes several requests, and reports what was done if one of them fails."""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import NamedTuple

from minikafka_client import BrokerError, ClientError

Steps = Mapping[str, Callable[[], Awaitable[object]]]
"""The requests of a planned change, in order. Each key names what its request changes."""


class PartialChangeError(ClientError):
    """Raised when a change has failed after a part of it took effect. The message names that part.

    It is a ClientError, so that each front end reports it as it reports the failed request.
    """

    def __init__(self, reason: object, verb: str, done: Sequence[str]) -> None:
        super().__init__(f"{reason}; {verb}: {', '.join(done)}")


class Outcome(NamedTuple):
    """The names of the steps that succeeded, and the errors of those that failed."""

    done: list[str]
    errors: dict[str, ClientError]


async def try_steps(steps: Steps) -> Outcome:
    """Run independent steps, and continue if a broker rejects one.

    After any other error, such as a timeout, the remaining steps are not attempted.
    """
    outcome = Outcome([], {})
    for name, step in steps.items():
        try:
            await step()
        except ClientError as error:
            outcome.errors[name] = error
            if not isinstance(error, BrokerError):
                break
        else:
            outcome.done.append(name)
    return outcome


async def apply_steps(steps: Steps, verb: str) -> None:
    """Run steps until one fails. If earlier ones have succeeded, raise PartialChangeError, which
    lists them after `verb`. Otherwise, raise the step's own error.
    """
    for index, step in enumerate(steps.values()):
        try:
            await step()
        except ClientError as error:
            if not index:
                raise
            raise PartialChangeError(error, verb, list(steps)[:index]) from error
