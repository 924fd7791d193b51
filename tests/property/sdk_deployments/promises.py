"""Records what the instances of a deployment do, and checks it against the SDK's promises."""

import asyncio
from math import inf

from property.sdk_deployments import limits
from property.sdk_programs.program import BrokenPromise


class Promises:
    """The history of one deployment. The first broken promise is stored in `failure`.

    Attributes:
        instances: All instances that have ever been started.
        coordinator_moves: The times at which a new coordinator had taken over.
        changed, changed_at: An event that is set when an instance gains or loses a partition, and
            the time at which that last happened.
        disturbed: The instances that have lost a partition while they were not stopping.
        is_start_uncertain: Whether a fault may have delayed a start or hidden a start offset,
            since the group last settled.
    """

    def __init__(self, loop):
        self.failure = None
        self.timeline = []
        self.instances = []
        self.coordinator_moves = []
        self.changed, self.changed_at = asyncio.Event(), 0.0
        self.disturbed = set()
        self.is_start_uncertain = False
        self._loop = loop
        self._unread = {}
        self._deliveries = {}
        # For each partition, this has the offsets of the delivered values that await a commit.
        self._uncommitted = {}
        self._committed_at = {}
        # With `start="latest"`, these say from when the records of each partition must be read.
        self._read_since = {}
        self._settled_since = {}
        self._committed_since = {}

    def note(self, event):
        self.timeline.append(f"{self._loop.now:9.3f} s  {event}")

    def check(self, holds, complaint):
        """End the run unless a promise holds. The SDK might catch an exception and retry."""
        if not holds:
            self.fail(BrokenPromise(complaint))

    def fail(self, error):
        if self.failure is None:
            self.note(f"the run fails: {error}")
            self.failure = error
            self._loop.stop()

    def note_change(self, instance, verb, partitions):
        self.note(" ".join([f"  {instance.name} {verb}", *(f"{t}{n}" for t, n in partitions)]))
        self.changed.set()
        self.changed_at = self._loop.now
        if verb != "gets" and not instance.is_stopping:
            self.disturbed.add(instance.name)

    def note_written(self, partition, value, sent_at):
        if value not in self._deliveries:
            self._unread[value] = partition, sent_at

    def note_committed(self, partition, offset):
        self._committed_since.setdefault(partition, self._loop.now)
        waiting = self._uncommitted.get(partition, {})
        for value in [each for each in waiting if waiting[each] < offset]:
            self._committed_at.setdefault(value, self._loop.now)
            del waiting[value]

    def note_created(self, topic):
        """Forget the commits of a former topic of this name, which can arrive until it is gone."""
        for commits in (self._committed_since, self._uncommitted):
            for partition in [each for each in commits if each[0] == topic]:
                del commits[partition]

    def note_deleted(self, topic):
        self._unread = {value: at for value, at in self._unread.items() if at[0].topic != topic}
        for times in (self._read_since, self._settled_since):
            for partition in [each for each in times if each[0] == topic]:
                del times[partition]

    def check_failure(self, instance, error):
        self.note(f"  {instance.name} fails: {error}")
        now, moves = self._loop.now, self.coordinator_moves
        is_excused = limits.excuses_failure(instance, error, now, self.instances, moves)
        self.check(is_excused, f"{instance.name} has failed with {error!r}")
        instance.started_at = now + 2

    def check_delivery(self, instance, record):
        now, value, partition = self._loop.now, record.value, (record.topic, record.partition)
        text = f"{instance.name} has received {value.decode()}"
        self.check(instance.release.wants(record.topic), f"{text}, of a foreign topic")
        owners = [
            each.name
            for each in self.instances
            if partition in each.owned and not limits.excuses_second_owner(each, now)
        ]
        self.check(len(owners) <= 1, f"{text}, which has the owners {owners}")
        self.check(partition in instance.owned, f"{text}, of a partition that it does not own")
        if self.failure is None:
            self._check_repeat(instance.ownerships[partition], value, text)
        self._uncommitted.setdefault(partition, {})[value] = record.offset
        self._unread.pop(value, None)
        self._read_since.setdefault(partition, limits.first_owed_at(instance))

    def _check_repeat(self, ownership, value, text):
        now, committed_at = self._loop.now, self._committed_at.get(value, inf)
        if committed_at < inf:
            text += f" (committed at {committed_at:.3f} s)"
        for first, first_at in self._deliveries.setdefault(value, []):
            self.check(
                limits.excuses_repeat(first, ownership, committed_at, now, self.instances),
                f"{text}, which {first.instance.name} received at {first_at:.3f} s",
            )
        self._deliveries[value].append((ownership, now))

    def complaint_about(self, partitions):
        """Return why the running instances have not settled on these partitions yet, or None."""
        running = [each for each in self.instances if each.ended_at == inf]
        for partition in partitions:
            if not any(each.release.wants(partition.topic) for each in running):
                continue
            owners = [each.name for each in running if partition in each.owned]
            if len(owners) != 1:
                return f"{partition.topic}{partition.partition} has the owners {owners}"
            since = self._owed_since(partition)
            for value, (written_to, sent_at) in self._unread.items():
                if written_to == partition and sent_at >= since:
                    return f"{value.decode()} was skipped"
        return None

    def note_settled(self):
        """Note that the owned partitions have committed offsets, and so can have no more gaps."""
        for instance in self.instances:
            for partition in instance.owned:
                self._settled_since[partition] = min(self._owed_since(partition), self._loop.now)
        if self.is_start_uncertain:  # A partition without an owner may still have no offset.
            self._read_since.clear()
        self.is_start_uncertain = False

    def _owed_since(self, partition):
        if self.instances[0].release.start == "earliest":
            return -inf
        if partition in self._settled_since:
            return self._settled_since[partition]
        read_since = inf if self.is_start_uncertain else self._read_since.get(partition, inf)
        return min(read_since, self._committed_since.get(partition, inf))
