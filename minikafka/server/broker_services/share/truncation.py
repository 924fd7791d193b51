"""Decides how to reset a share partition whose stored state reaches beyond the end of its log.

Only records below the high watermark are delivered, so such a state means that the log has lost
records, or that an operator has set an offset that does not exist. New records would get offsets
that count as finished. The high watermark proves nothing, because a new leader's can lag.

Delivery resumes at the log's start, because no later offset is provably before the truncation:

- The log may have grown since then, so its end and the stored start offset can both be too late.
- The leader may have changed again, so the start of the current leader epoch can be too late.
- The state's leader epoch belongs to the last leader that *read* it, which may have been elected
  after the truncation. The end of that epoch can therefore be too late as well.

A needless reset thus repeats records, but never skips one.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from minikafka.server.coordinators.share.state import UNKNOWN

if TYPE_CHECKING:
    from minikafka.protocol.messages.read_share_group_state import PartitionResult


class Rewind(NamedTuple):
    """The arguments of the InitializeShareGroupState request that replaces a stored state."""

    state_epoch: int
    start_offset: int


def stored_end_offset(stored: PartitionResult) -> int:
    """Return the offset that follows all records of which the stored state knows."""
    return max([stored.start_offset, *(each.last_offset + 1 for each in stored.state_batches)])


def rewind(stored: PartitionResult, log_start_offset: int) -> Rewind:
    """Return the request that drops all stored batches and goes back to the log's start.

    The state epoch normally stays, because the group coordinator assigns it, and an operator's
    alteration must fence this request. However, the share coordinator ignores a request that has
    both the stored epoch and the stored offset, so that case takes the next epoch. A later
    alteration still has a higher one, because the group's epoch rises whenever a member joins or
    leaves, and with each attempt to alter its offsets.
    """
    if stored.start_offset == UNKNOWN or stored.start_offset > log_start_offset:
        return Rewind(stored.state_epoch, log_start_offset)
    return Rewind(stored.state_epoch + 1, stored.start_offset)
