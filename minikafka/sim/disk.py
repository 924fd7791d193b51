"""The disk of a simulated machine, with configurable speed, faults and crashes.

    disk = SimDisk(seed=7)
    mount = disk.mount()              # the `Disk` of one process, valid until the next crash
    disk.crash_at(13, power=True)     # or call disk.crash(power=True) at any moment
    try:
        run(mount)
    except ProcessGone:
        recover(disk.mount())         # the next process sees the data that survived

The disk also works without a simulated loop. Awaited calls then use the timers of the running loop,
and take no time unless latencies are set.

After a kill (`power=False`), the page cache survives, and an interrupted append may leave a prefix
of its data. The modules `inode` and `names` describe the effects of a power loss. `surely(path)`
returns the content that would survive any power loss, so a checker can verify a durability
guarantee at the moment when the broker gives it.
"""

from minikafka.sim.device import CrashTiming as CrashTiming
from minikafka.sim.device import SimDevice
from minikafka.sim.mount import Mount


class SimDisk(SimDevice):
    """A simulated storage device that processes can mount."""

    def mount(self) -> Mount:
        """Return a process's view of the disk, which is valid until the next crash."""
        return Mount(self)
