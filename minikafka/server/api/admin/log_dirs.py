"""Handlers of DescribeLogDirs (key 35, v1-5; KIP-113) and AlterReplicaLogDirs (key 34, v1-2).

DescribeLogDirs v3 adds a top-level error, v4 the size of the volume (KIP-827) and v5 cordoned
directories (KIP-1066). A replica that is being moved is listed twice: in its current directory, and
as a future replica in the target directory.
"""

from collections.abc import Callable
from itertools import groupby
from operator import itemgetter
from pathlib import Path

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.ids import NO_LEADER
from minikafka.protocol.messages.alter_replica_log_dirs import (
    AlterReplicaLogDirPartitionResult,
    AlterReplicaLogDirsRequest,
    AlterReplicaLogDirsResponse,
    AlterReplicaLogDirTopicResult,
)
from minikafka.protocol.messages.describe_log_dirs import (
    DescribeLogDirsFailedTopic,
    DescribeLogDirsPartition,
    DescribeLogDirsRequest,
    DescribeLogDirsResponse,
    DescribeLogDirsResult,
    DescribeLogDirsTopic,
)
from minikafka.runtime.slices import Steps
from minikafka.server.disk_reserve import SpaceLevel
from minikafka.server.dispatch.context import RequestContext
from minikafka.server.dispatch.handlers import handles
from minikafka.server.log.directories.directory import LogDirectory
from minikafka.server.log.formats.loss_notes import describe_losses
from minikafka.server.metadata.directory_ids import FAILED
from minikafka.server.metadata.record_versions import FEATURE_4_3_IV0
from minikafka.server.security.authorizer.permissions import Permission

_WITH_TOP_LEVEL_ERROR = 3
_MOVABLE_NAME_LENGTH_MAX = 255 - len("-2147483647..-future") - 32
"""The longest topic name for which the directory name of a future replica fits into 255 bytes."""


def refuse_description(
    context: RequestContext, request: DescribeLogDirsRequest, error: KafkaError
) -> DescribeLogDirsResponse:
    """Build an error response for DescribeLogDirs.

    Versions before v3 have no top-level error and report the error for each directory instead. An
    unauthorized client never receives the directory paths.
    """
    hides_paths = error.code in (Permission.DESCRIBE_CLUSTER.denial, ErrorCode.ILLEGAL_SASL_STATE)
    if context.version >= _WITH_TOP_LEVEL_ERROR or hides_paths:
        return DescribeLogDirsResponse(error_code=int(error.code))
    paths = context.services.settings.log_dirs
    return DescribeLogDirsResponse(results=[_failed(path, error) for path in paths])


@handles(ApiKey.DESCRIBE_LOG_DIRS, refusal=refuse_description, needs=[Permission.DESCRIBE_CLUSTER])
def describe_log_dirs(
    context: RequestContext, request: DescribeLogDirsRequest
) -> Steps[DescribeLogDirsResponse]:
    """Describe each log directory and the requested partitions in it (all if `topics` is null)."""
    wanted: set[tuple[str, int]] | None = None
    if request.topics is not None:
        wanted = set()
        for topic in request.topics:
            for index in topic.partitions:
                wanted.add((topic.topic, index))
                yield
    online = {
        directory.path: directory
        for directory in context.services.replicas.log_manager.online_directories
    }

    response = DescribeLogDirsResponse()
    # Failed directories are listed too, with KAFKA_STORAGE_ERROR.
    for path in dict.fromkeys([*online, *context.services.settings.log_dirs]):
        try:
            result = (
                (yield from _describe(context, online[path], wanted)) if path in online else None
            )
        except OSError:
            result = None
        response.results.append(result or _failed(path, KafkaError(ErrorCode.KAFKA_STORAGE_ERROR)))
    if all(each.usable_bytes for each in response.results):
        response.results += _full_metadata_directory(context)
    return response


def _full_metadata_directory(context: RequestContext) -> list[DescribeLogDirsResult]:
    """List the metadata log's directory while it is full, so that the node does not look healthy.

    Kafka never lists a separate `metadata.log.dir`, but its node exits when that disk is full.
    """
    space = context.services.metadata_space
    if not (space and space.measured and space.level >= SpaceLevel.RESERVE):
        return []
    path, total_bytes = _absolute(space.path), space.measured.total_bytes
    return [DescribeLogDirsResult(log_dir=path, total_bytes=total_bytes, usable_bytes=0)]


def _describe(
    context: RequestContext, directory: LogDirectory, wanted: set[tuple[str, int]] | None
) -> Steps[DescribeLogDirsResult]:
    """Describe one log directory. Raises `OSError` if its disk fails."""
    topics: dict[str, DescribeLogDirsTopic] = {}
    replicas = context.services.replicas
    failed = {
        key for key in replicas.failed if replicas.log_manager.directory_of(*key) is directory
    }
    damaged_logs = {each.partition.log: each for each in replicas.repairs}
    for (topic, index), log in directory.logs.copy().items():
        if wanted is not None and (topic, index) not in wanted:
            continue
        described = topics.setdefault(topic, DescribeLogDirsTopic(name=topic))
        damaged = damaged_logs.get(log)
        state = context.services.image.partition(topic, index)
        if state and state.directory_of(context.services.settings.node_id) == FAILED:
            failed.add((topic, index))  # It has recovered, but the metadata still shows it offline.
        # Before an unclean election, the tools compare the ends of the replicas.
        end_offset = log.log_end_offset if state and state.leader == NO_LEADER else -1
        described.partitions.append(
            DescribeLogDirsPartition(
                partition_index=index,
                partition_size=log.size_bytes,
                offset_lag=_offset_lag(context, topic, index),
                repair_state=damaged.state_name if damaged else "",
                first_remaining_offset=damaged.first_remaining_offset if damaged else -1,
                log_end_offset=end_offset,
                last_epoch=log.leader_epochs.at(end_offset - 1),
                compaction_error=replicas.uncleanable.get(log, ""),
                lost_offsets=describe_losses(directory.undismissed_losses(log)),
            )
        )
        yield
    for future in replicas.alter_log_dirs:
        partition, copied = future.partition, future.log
        key = partition.topic, partition.index
        if future.directory is directory and (wanted is None or key in wanted):
            described = topics.setdefault(partition.topic, DescribeLogDirsTopic(name=key[0]))
            described.partitions.append(
                DescribeLogDirsPartition(
                    partition_index=partition.index,
                    partition_size=copied.size_bytes,
                    offset_lag=max(partition.log.log_end_offset - copied.log_end_offset, 0),
                    is_future_key=True,
                )
            )
    total_bytes, usable_bytes = directory.space()
    may_cordon = context.services.image.metadata_version >= FEATURE_4_3_IV0
    return DescribeLogDirsResult(
        log_dir=_absolute(directory.path),
        topics=list(topics.values()),
        total_bytes=total_bytes,
        usable_bytes=usable_bytes,
        is_cordoned=may_cordon and replicas.log_manager.is_cordoned(directory),
        failed_topics=_by_topic(failed if wanted is None else failed & wanted),
    )


def _by_topic(failed: set[tuple[str, int]]) -> list[DescribeLogDirsFailedTopic]:
    return [
        DescribeLogDirsFailedTopic(name=topic, partitions=[index for _, index in keys])
        for topic, keys in groupby(sorted(failed), itemgetter(0))
    ]


def _offset_lag(context: RequestContext, topic: str, index: int) -> int:
    """Return the number of offsets by which this broker's replica of a partition is behind the high
    watermark.

    The result is 0 on the partition's leader, and also if the broker no longer hosts the partition.
    """
    try:
        partition = context.services.replicas.partition(topic, index)
    except KafkaError:
        # The partition was just removed from this broker, but its log is still on disk.
        return 0
    return max(partition.high_watermark - partition.log.log_end_offset, 0)


def _failed(path: str, error: KafkaError) -> DescribeLogDirsResult:
    return DescribeLogDirsResult(error_code=int(error.code), log_dir=_absolute(path))


def _absolute(path: str) -> str:
    """Return the name by which clients know an entry of `log.dirs`. Links are not resolved."""
    return str(Path(path).absolute())


def refuse_moves(
    context: RequestContext, request: AlterReplicaLogDirsRequest, error: KafkaError
) -> AlterReplicaLogDirsResponse:
    """Build an AlterReplicaLogDirs response that reports `error` for every replica."""
    return _moved(request, lambda path, topic, index: int(error.code))


@handles(ApiKey.ALTER_REPLICA_LOG_DIRS, refusal=refuse_moves, needs=[Permission.ALTER_CLUSTER])
def alter_replica_log_dirs(
    context: RequestContext, request: AlterReplicaLogDirsRequest
) -> AlterReplicaLogDirsResponse:
    """Start moving replicas to the requested log directories.

    If this broker does not host a replica, the response reports an error, but the broker remembers
    the directory and creates the replica there later, as Kafka does. Tools rely on this to choose
    the directory before they reassign a partition.
    """
    replicas = context.services.replicas
    logs = replicas.log_manager
    online = {directory.path: directory for directory in logs.online_directories}
    paths = context.services.settings.log_dirs
    configured = {name: path for path in paths for name in (path, _absolute(path))}

    def move(name: str, topic: str, index: int) -> int:
        path = configured.get(name)
        if path is None:
            return ErrorCode.LOG_DIR_NOT_FOUND
        if path not in online:
            return ErrorCode.KAFKA_STORAGE_ERROR
        directory = online[path]
        if logs.is_cordoned(directory):
            return ErrorCode.INVALID_REPLICA_ASSIGNMENT
        if len(topic) > _MOVABLE_NAME_LENGTH_MAX:
            return ErrorCode.INVALID_TOPIC_EXCEPTION
        try:
            partition = replicas.partition(topic, index)
        except KafkaError as error:
            if error.code is not ErrorCode.KAFKA_STORAGE_ERROR:
                logs.want(topic, index, directory)
            return int(error.code)
        if (topic, index) not in directory.logs and not logs.absent.is_complete:
            return ErrorCode.KAFKA_STORAGE_ERROR
        try:
            replicas.alter_log_dirs.move(partition, directory)
        except KafkaError as error:
            return int(error.code)
        except OSError as error:
            replicas.directory_failed(directory, error)
            return ErrorCode.KAFKA_STORAGE_ERROR
        return ErrorCode.NONE

    return _moved(request, move)


def _moved(
    request: AlterReplicaLogDirsRequest, move: Callable[[str, str, int], int]
) -> AlterReplicaLogDirsResponse:
    """Call `move` for each replica in an AlterReplicaLogDirs request, and build the response from
    the error codes that `move` returns.

    If the request lists a replica under several directories, the last directory is used.
    """
    wanted = {
        (topic.name, index): directory.path
        for directory in request.dirs
        for topic in directory.topics
        for index in topic.partitions
    }
    topics: dict[str, AlterReplicaLogDirTopicResult] = {}
    for (topic, index), path in wanted.items():
        result = topics.setdefault(topic, AlterReplicaLogDirTopicResult(topic_name=topic))
        result.partitions.append(
            AlterReplicaLogDirPartitionResult(
                partition_index=index, error_code=move(path, topic, index)
            )
        )
    return AlterReplicaLogDirsResponse(results=list(topics.values()))
