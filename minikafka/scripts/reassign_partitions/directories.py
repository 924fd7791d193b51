"""Moves replicas between the log directories of a broker, as a plan's `log_dirs` say (KIP-113)."""

from collections.abc import Iterable, Mapping
from typing import Final, Self

from minikafka.cli.exits import ToolError
from minikafka.cli.notation.partition_files import Replica
from minikafka.operations import Survey
from minikafka.operations.sizes import LogDirs, log_dirs
from minikafka.operations.topics import partition_name
from minikafka.scripts.admin import ScriptAdmin
from minikafka_client import ConfigSource, ResourceType

_RATE: Final = "replica.alter.log.dirs.io.max.bytes.per.second"


class Locations:
    """The directory that holds each replica, and the one into which it is being copied."""

    def __init__(self, directories: LogDirs) -> None:
        self._directories = directories
        self.current: dict[Replica, str] = {}
        self.future: dict[Replica, str] = {}
        for broker_id, of_broker in directories.items():
            for directory in of_broker:
                for topic_partition in directory.failed_replicas:
                    self.current[broker_id, topic_partition] = directory.path
                for topic_partition, replica in directory.replicas.items():
                    paths = self.future if replica.is_future else self.current
                    paths[broker_id, topic_partition] = directory.path

    @classmethod
    async def read(cls, survey: Survey, replicas: Iterable[Replica]) -> Self:
        """Query the brokers of the replicas. Those that fail are recorded in `survey`."""
        broker_ids = _brokers(replicas)
        return cls(await log_dirs(survey, broker_ids) if broker_ids else {})

    def require_directories(self, targets: Mapping[Replica, str]) -> None:
        """Raise ToolError unless each target is a usable log directory of its broker."""
        for (broker_id, _), path in targets.items():
            usable = [each.path for each in self._directories[broker_id] if not each.error_code]
            if path not in usable:
                raise ToolError(
                    f"broker {broker_id} has no log directory {path}, only {', '.join(usable)}"
                )

    def origins(self, replicas: Iterable[Replica]) -> dict[Replica, str]:
        """Return the present directory of each of the replicas that is being moved."""
        moving = self.future.keys() & self.current.keys()
        return {each: self.current[each] for each in replicas if each in moving}

    def status(self, replica: Replica, target: str) -> str:
        """Return the line that `--verify` prints for a replica."""
        broker_id, name = replica[0], partition_name(replica[1])
        current, future = self.current.get(replica), self.future.get(replica)
        if current is None:
            return (
                f"Partition {name} is not found in any live log dir on broker {broker_id}. There "
                "is likely an offline log directory on the broker."
            )
        if target == (future or current):
            state = "is still in progress" if future else "completed successfully"
            return f"Reassignment of replica {name}-{broker_id} {state}."
        subject = f"Partition {name} on broker {broker_id}"
        if future:
            return f"{subject} is being moved to log dir {future} instead of {target}."
        return f"{subject} is not being moved from log dir {current} to {target}."


async def move_to_directories(
    admin: ScriptAdmin, targets: Mapping[Replica, str], timeout_ms: float
) -> None:
    for (broker_id, topic_partition), path in sorted(targets.items()):
        await admin.move_replica(broker_id, topic_partition, path, timeout_ms)
        print(
            f"Successfully started moving log directory to {path} for replica "
            f"{partition_name(topic_partition)} with broker {broker_id} "
        )


async def set_directory_throttle(
    survey: Survey, replicas: Iterable[Replica], bytes_per_s: int
) -> None:
    for broker_id in _brokers(replicas):
        await survey.admin.alter_configs(ResourceType.BROKER, broker_id, {_RATE: bytes_per_s})


async def remove_directory_throttles(survey: Survey, broker_ids: Iterable[int]) -> None:
    """Remove the throttle from each broker that has one and is not moving any replica."""
    admin = survey.admin
    for broker_id in broker_ids:
        configs = await admin.describe_configs(ResourceType.BROKER, broker_id, keys=[_RATE])
        if any(each.source is ConfigSource.DYNAMIC_BROKER_CONFIG for each in configs.values()):
            locations = Locations({broker_id: await admin.describe_log_dirs(broker_id)})
            if not locations.future:
                await admin.alter_configs(ResourceType.BROKER, broker_id, {_RATE: None})


def _brokers(replicas: Iterable[Replica]) -> list[int]:
    return sorted({broker_id for broker_id, _ in replicas})
