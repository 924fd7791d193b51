"""A log directory on a simulated disk, which tests stop, damage and start again."""

import uuid

from unit.log.making import EXPIRATION_MS, NOW_MS, batch, settings

from minikafka.records.batch import assign_offsets
from minikafka.server.log.directories.directory import LogDirectory
from minikafka.server.log.errors import CorruptLogError
from minikafka.server.log.formats.checkpoints import MetaProperties
from minikafka.sim.disk import SimDisk
from minikafka.sim.errors import ProcessGone

SIZE = len(batch())
MOMENTS = ("before", "within", "after")


def segment(base_offset):
    return f"/d/t-0/{base_offset:020}.log"


class Node:
    """A log directory with one log, whose checkpoints have their checksums."""

    def __init__(self):
        self.device = SimDisk()
        self.disk = self.device.mount()
        self.options = {
            "settings": settings(cleanup_policy=("compact",), index_interval_bytes=1),
            "wall_ms": NOW_MS,
            "producer_expiration_ms": EXPIRATION_MS,
        }
        LogDirectory.write_meta(self.disk, "/d", MetaProperties(1, "c", uuid.UUID(int=7 << 80)))
        self.disk.fsync_dir_now("/")
        self.directory = LogDirectory.open(self.disk, "/d", node_id=1)
        self.log = self.directory.create_log("t", 0, uuid.UUID(int=5 << 80), **self.options)

    def replicate(self, *offsets, epoch=0):
        for offset in offsets:
            assign_offsets(data := memoryview(bytearray(batch())), offset, epoch)
            self.log.append_replicated(data, NOW_MS)

    async def checkpoint(self):
        await self.log.flush()
        await self.directory.checkpoints.write_recovery_points()

    async def stop(self, *, clean):
        if clean:
            await self.directory.close(clean=True)
        self.device.crash(power=False)
        self.disk = self.device.mount()

    def rewrite(self, path, change):
        self.disk.replace(path, change(self.disk.read_bytes(path)))

    def remove_segment(self, base_offset):
        for name in self.disk.listdir("/d/t-0"):
            if name.startswith(f"{base_offset:020}"):
                self.disk.unlink(f"/d/t-0/{name}")

    def start(self, **options):
        self.directory = LogDirectory.open(self.disk, "/d", node_id=1)
        self.directory.scan(NOW_MS)
        self.log = self.directory.open_log("t", 0, **self.options, **options)

    def can_read(self, offset):
        try:
            found = self.log.read(offset, 1, max_offset=2**62, min_one_batch=True)
        except CorruptLogError:
            return False
        found.region.release()
        return True

    def records(self):
        """Return the offsets of the records that a consumer with `read_committed` receives."""
        log, found, aborting = self.log, [], set()
        end = log.last_stable_offset(log.log_end_offset)
        aborted = log.reader.aborted_transactions(log.log_start_offset, end)
        starts = {each.first_offset for each in aborted}
        for each in log.segments.all:
            for _, header in each.headers():
                assert self.can_read(header.base_offset)
                if header.base_offset in starts:
                    aborting.add(header.producer_id)
                if header.is_control:
                    aborting.discard(header.producer_id)
                elif header.record_count and header.producer_id not in aborting:
                    found.append(header.base_offset)
        return [offset for offset in found if offset < end]

    def names(self, part):
        return sorted(name for name in self.disk.listdir("/d/t-0") if part in name)

    def start_and_crash(self, operation, *, power, **options):
        """Crash at one file operation of a start. Return false if the start has fewer."""
        self.device.crash_at(operation, power=power, moment=MOMENTS[(operation + power) % 3])
        try:
            self.start(**options)
        except ProcessGone:
            return True
        else:
            self.device.crash(power=power)
            return False
        finally:
            self.disk = self.device.mount()
