"""Why a connection serves nothing, or is not read from, now (Kafka: ChannelMuteState).

Quotas: a client that is over one is muted until its throttle time has passed. `dispatch.throttling`
adds that reason with `Connection.mute`, and takes it back with `unmute`.
"""

import asyncio
from typing import Final

CLOSED: Final = 1
WRITE_PAUSED: Final = 2  # the peer does not take its answers
SENDING: Final = 4  # an answer with regions of files is on its way
MUTED: Final = 8  # by whoever serves the requests
OUT_OF_MEMORY: Final = 16  # for the request that is on its way in
DRAINING: Final = 32  # the server shuts down
NOT_ADMITTED: Final = 64  # there are too many connections, or they come too fast
THROTTLED: Final = 128  # the client is over a quota

_STOPS_READING: Final = MUTED | THROTTLED | OUT_OF_MEMORY | DRAINING
"""The others stop reading only once a whole frame is there that cannot be served."""


class MuteState:
    """`reasons` is a set of the flags above; while there is one, no frame is served.

    `frame_waits` says that a whole frame has been read and waits for its turn.
    """

    __slots__ = ("_reading_paused", "frame_waits", "reasons", "transport")

    transport: asyncio.Transport

    def __init__(self) -> None:
        self.reasons = 0
        self.frame_waits = False
        self._reading_paused = False

    def update_reading(self) -> None:
        """Pause or resume reading as `frame_waits` and `reasons` say."""
        if self.reasons & CLOSED:
            return
        pause = self.frame_waits or self.reasons & _STOPS_READING != 0
        if pause != self._reading_paused:
            self._reading_paused = pause
            if pause:
                self.transport.pause_reading()
            else:
                self.transport.resume_reading()
