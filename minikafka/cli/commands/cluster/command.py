"""Implements the actions of `minikafka cluster` that describe brokers, features, the quorum, log
directories and API versions.
"""

import asyncio
from argparse import Namespace
from typing import Any, Final

from minikafka import __version__
from minikafka.cli.commands.cluster.health import show_health
from minikafka.cli.commands.cluster.membership import (
    add_voter,
    remove_voter,
    retire,
    unregister_controller,
)
from minikafka.cli.connecting.administration import (
    SurveyAction,
    key_values,
    require_broker,
    run_survey,
)
from minikafka.cli.connecting.client_configs import ADMIN, configured_arguments
from minikafka.cli.exits import ToolError, UsageError
from minikafka.cli.terminal.output import print_json, print_message, print_table
from minikafka.operations import Broker, Survey, cluster_overview, list_brokers, log_dirs
from minikafka.operations.cluster import describe_quorum
from minikafka.operations.sizes import record_unknown_sizes
from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from minikafka_client import AuthorizationError, QuorumDescription, QuorumReplica, Timeout
from minikafka_client.cluster import Cluster
from minikafka_client.config import ClientConfig

_NOTICE_AFTER_S: Final = 1.0


def run(options: Namespace) -> int:
    return run_survey(options, _ACTIONS)


async def _describe(survey: Survey, options: Namespace) -> None:
    overview_survey = survey.for_optional_data()
    found = await cluster_overview(overview_survey)
    for gap in overview_survey.gaps:
        # Any client may list the brokers, so the rest of the output is still valid.
        if isinstance(gap.error, AuthorizationError):
            print_message(
                f"minikafka cluster: could not determine the active controller: {gap.reason}"
            )
        else:
            survey.record_gap(gap.subject, gap.error or gap.reason)
    living = [_broker_json(each) for each in found.brokers if not each.is_fenced]
    fenced = [_broker_json(each) for each in found.brokers if each.is_fenced]
    if options.json:
        document = {"clusterId": found.cluster_id, "controllerId": found.controller_id}
        print_json(document | {"brokers": living} | ({"fencedBrokers": fenced} if fenced else {}))
        return
    print_table(("cluster", "controller"), [(found.cluster_id, found.controller_id)])
    for title, brokers in (("broker", living), ("down (fenced)", fenced)):
        print_table((title, "host", "port", "rack"), [tuple(each.values()) for each in brokers])


def _broker_json(broker: Broker) -> dict[str, Any]:
    return {"id": broker.node_id, "host": broker.host, "port": broker.port, "rack": broker.rack}


async def _features(survey: Survey, options: Namespace) -> None:
    changed: dict[str, int] = {}
    for option, words in (("--upgrade", options.upgrade), ("--downgrade", options.downgrade)):
        if words:
            wanted = _levels(words, option)
            await survey.admin.update_features(wanted, downgrade=option == "--downgrade")
            changed |= wanted
    found = await survey.admin.describe_features(timeout_ms=survey.timeout_ms)
    # The controller has committed the changes, but the broker may not have applied them yet.
    for name in changed.keys() & found.keys():
        found[name] = found[name]._replace(finalized=changed[name] or None)
    names = ("feature", "supportedMin", "supportedMax", "finalized")
    rows = [(name, *levels) for name, levels in sorted(found.items())]
    if options.json:
        print_json([dict(zip(names, row, strict=True)) for row in rows])
    else:
        print_table(("feature", "min", "max", "finalized"), rows)


def _levels(words: list[str], option: str) -> dict[str, int]:
    levels = key_values(words, option)
    if not all(level.isdecimal() for level in levels.values()):
        raise UsageError(f"{option} expects FEATURE=LEVEL")
    return {name: int(level) for name, level in levels.items()}


async def _ask_quorum(survey: Survey) -> QuorumDescription:
    """Describe the controller quorum, or raise ToolError if the request times out.

    Only the quorum leader can answer, so a timeout usually means that a majority of the voters is
    down.
    """
    waiting = "minikafka cluster: waiting for the leader of the quorum"
    timer = asyncio.get_running_loop().call_later(_NOTICE_AFTER_S, print_message, waiting)
    try:
        return await describe_quorum(survey)
    except Timeout as error:
        raise ToolError(
            "the quorum leader did not respond; check that a majority of the voters is running "
            f"({error})"
        ) from error
    finally:
        timer.cancel()


async def _quorum(survey: Survey, options: Namespace) -> None:
    found = await _ask_quorum(survey)
    if options.json:
        print_json(
            {
                "leaderId": found.leader_id,
                "leaderEpoch": found.leader_epoch,
                "highWatermark": found.high_watermark,
                "voters": [_replica_json(each) for each in found.voters],
                "observers": [_replica_json(each) for each in found.observers],
            }
        )
        return
    row = (found.leader_id, found.leader_epoch, found.high_watermark)
    print_table(("leader", "epoch", "high watermark"), [row])
    roles = [("voter", each) for each in found.voters]
    roles += [("observer", each) for each in found.observers]
    end = max((each.log_end_offset for _, each in roles), default=0)
    rows = [
        (role, each.replica_id, None, None)  # The node has not fetched from this leader.
        if each.log_end_offset < 0
        else (role, each.replica_id, each.log_end_offset, end - each.log_end_offset)
        for role, each in roles
    ]
    print_table(("role", "node", "log end", "lag"), rows)


def _replica_json(replica: QuorumReplica) -> dict[str, Any]:
    return {
        "nodeId": replica.replica_id,
        "logEndOffset": replica.log_end_offset,
        "lastFetchTimestamp": replica.last_fetch_ms,
        "lastCaughtUpTimestamp": replica.last_caught_up_ms,
    }


async def _log_dirs(survey: Survey, options: Namespace) -> None:
    for broker in options.brokers or ():
        await require_broker(survey, broker)
    reported = await log_dirs(survey, options.brokers)
    record_unknown_sizes(
        survey, reported, lambda p: not options.topics or p.topic in options.topics
    )
    documents = []
    for broker, directories in reported.items():
        for directory in directories:
            replicas = [
                {
                    "topic": topic_partition.topic,
                    "partition": topic_partition.partition,
                    "size": size.size_bytes,
                    "offsetLag": size.offset_lag,
                    "isFuture": size.is_future,
                }
                for topic_partition, size in sorted(directory.replicas.items())
                if not options.topics or topic_partition.topic in options.topics
            ]
            code = directory.error_code
            documents.append(
                {
                    "broker": broker,
                    "path": directory.path,
                    "error": None if code == ErrorCode.NONE else code.name,
                    "totalBytes": directory.total_bytes,
                    "usableBytes": directory.usable_bytes,
                    "replicas": replicas,
                }
            )
    if options.json:
        print_json(documents)
    else:
        _print_log_dirs(documents)


def _print_log_dirs(documents: list[dict[str, Any]]) -> None:
    print_table(
        ("broker", "directory", "total", "usable", "error"),
        [
            tuple(each[key] for key in ("broker", "path", "totalBytes", "usableBytes", "error"))
            for each in documents
        ],
    )
    print_table(
        ("broker", "topic", "partition", "size", "lag", "directory"),
        [
            (each["broker"], *list(replica.values())[:4], each["path"])
            for each in documents
            for replica in each["replicas"]
        ],
    )


async def _api_versions(survey: Survey, options: Namespace) -> None:
    arguments = configured_arguments(options, ADMIN)
    bootstrap = arguments.pop("bootstrap", options.bootstrap_server)
    cluster = Cluster(ClientConfig.of(bootstrap, {"client_id": "minikafka-admin", **arguments}))
    request = ApiVersionsRequest(
        client_software_name="minikafka-cli", client_software_version=__version__
    )

    async def ask(broker: int, timeout_ms: float) -> list[dict[str, Any]]:
        deadline = cluster.deadline(timeout_ms / 1000)
        answer = await cluster.ask(broker, request, ApiVersionsResponse, deadline)
        return [
            {
                "api": _api_name(a.api_key),
                "key": a.api_key,
                "min": a.min_version,
                "max": a.max_version,
            }
            for a in answer.api_keys
        ]

    try:
        await cluster.start(cluster.config.connect_timeout_s)
        brokers = options.brokers or [each.node_id for each in await list_brokers(survey)]
        found = await survey.each_broker(brokers, ask)
    finally:
        await cluster.close()
    documents: list[dict[str, Any]] = [{"broker": b, "apis": apis} for b, apis in found.items()]
    if options.json:
        print_json(documents)
    else:
        rows = [(each["broker"], *api.values()) for each in documents for api in each["apis"]]
        print_table(("broker", "api", "key", "min", "max"), rows)


def _api_name(key: int) -> str:
    known = key in tuple(ApiKey)
    return "".join(word.capitalize() for word in ApiKey(key).name.split("_")) if known else "?"


_ACTIONS: Final[dict[str, SurveyAction]] = {
    "health": show_health,
    "describe": _describe,
    "features": _features,
    "quorum": _quorum,
    "log-dirs": _log_dirs,
    "api-versions": _api_versions,
    "retire": retire,
    "add-voter": add_voter,
    "remove-voter": remove_voter,
    "unregister-controller": unregister_controller,
}
