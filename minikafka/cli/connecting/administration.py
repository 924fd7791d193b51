"""Shared code for admin commands, which connect to a cluster, run an action and report failures."""

from argparse import Namespace
from collections.abc import Awaitable, Callable, Iterable, Mapping

from minikafka.cli.connecting.client_configs import (
    ADMIN,
    Arguments,
    admin_arguments,
    configured_arguments,
    with_option_names,
)
from minikafka.cli.connecting.running import connected, run_async
from minikafka.cli.exits import FAILED, OK, IncompleteError, ToolError, UsageError
from minikafka.operations import Broker, Gap, OperationError, Survey, list_brokers
from minikafka.operations.liveness import LivenessCheck
from minikafka.text.properties import printable_argument
from minikafka.text.wording import some_of
from minikafka_client import Admin

Action = Callable[[Admin, Namespace], Awaitable[int]]
SurveyAction = Callable[[Survey, Namespace], Awaitable[None]]


def run_admin(options: Namespace, actions: Mapping[str, Action]) -> int:
    """Connect an admin client, call the function in `actions` for the subcommand that the user
    chose, and return that function's exit status.
    """
    arguments = configured_arguments(options, ADMIN)
    bootstrap = arguments.pop("bootstrap", options.bootstrap_server)

    async def work() -> int:
        async with connected(Admin(bootstrap, **arguments), bootstrap) as admin:
            return await actions[options.action](admin, options)

    return run_async(work())


def run_survey(options: Namespace, actions: Mapping[str, SurveyAction]) -> int:
    """Run the chosen subcommand of an admin command, and let it print partial results if some
    brokers are unavailable.

    Raises IncompleteError afterwards if any information could not be fetched.
    """
    arguments = configured_arguments(options, ADMIN)
    bootstrap = arguments.pop("bootstrap", options.bootstrap_server)

    async def work() -> int:
        async with connected(Admin(bootstrap, **arguments), bootstrap) as admin:
            survey = new_survey(admin, bootstrap, arguments)
            try:
                await actions[options.action](survey, options)
            except (OperationError, ToolError) as error:
                code = error.exit_code if isinstance(error, ToolError) else FAILED
                if not survey.gaps:
                    raise ToolError(str(error), code) from error
                raise IncompleteError([*gap_lines(survey.gaps), str(error)]) from error
            if survey.gaps:
                raise IncompleteError(gap_lines(survey.gaps))
            return OK

    return run_async(work())


def new_survey(admin: Admin, bootstrap: str, arguments: Arguments) -> Survey:
    """Wrap an admin client in a `Survey`, an object that records which requests failed so that a
    command can continue with partial results.

    Requests through this object wait only briefly while a broker is down, and longer if the cluster
    is merely slow. If the user set `default.api.timeout.ms`, that timeout applies to every request
    instead.
    """
    if "api_timeout_ms" in arguments:
        return Survey(admin, arguments["api_timeout_ms"] / 1000)
    return Survey(
        admin, liveness=LivenessCheck(lambda: Admin(bootstrap, **admin_arguments(arguments)))
    )


def gap_lines(gaps: Iterable[Gap]) -> list[str]:
    """Format the failed requests of an admin command as one line per failure reason. Each line
    names the brokers, partitions or other resources that were affected.
    """
    subjects: dict[str, list[str]] = {}
    for gap in gaps:
        subjects.setdefault(gap.reason, []).append(gap.subject)
    return [f"{some_of(names)}: {with_option_names(reason)}" for reason, names in subjects.items()]


def key_values(words: Iterable[str], option: str) -> dict[str, str]:
    """Parse `key=value` arguments into a dictionary. Raises UsageError for a malformed argument."""
    found = {}
    for word in words:
        key, equals, value = word.partition("=")
        if not equals or not key:
            raise UsageError(f"{option} expects key=value, not {printable_argument(word)}")
        found[key] = value
    return found


async def require_broker(survey: Survey, broker_id: int) -> Broker:
    """Return the broker with the given id. Raises ToolError if there is no such broker."""
    brokers = {broker.node_id: broker for broker in await list_brokers(survey)}
    if broker_id not in brokers:
        raise ToolError(
            f"there is no broker {broker_id}; the brokers are {', '.join(map(str, brokers))}"
        )
    return brokers[broker_id]
