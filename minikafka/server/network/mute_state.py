"""The reasons why a connection pauses reading or request processing (Kafka: ChannelMuteState).

For example, a client that exceeds a quota is muted for its throttle time. `dispatch.throttling`
sets that reason with `Connection.mute` and clears it with `unmute`.
"""

import asyncio
from typing import Final

CLOSED: Final = 1
WRITE_PAUSED: Final = 2  # The client is not reading its responses.
SENDING: Final = 4  # A response with file regions is being sent.
MUTED: Final = 8  # The request handler has muted the connection.
OUT_OF_MEMORY: Final = 16  # No memory is available for the incoming request.
DRAINING: Final = 32  # The server is shutting down, or the client's access was revoked.
NOT_ADMITTED: Final = 64  # A connection count or rate limit has been reached.
THROTTLED: Final = 128  # The client has exceeded a quota.
BUFFER_KEPT: Final = 256  # A handler still uses the buffer of the last request.

_STOPS_READING: Final = MUTED | BUFFER_KEPT | THROTTLED | OUT_OF_MEMORY | DRAINING
"""The reasons for muting a connection that stop reading from its socket immediately.

With any other reason, reading stops only when a request is waiting to be processed.
"""


class MuteState:
    """Records why a connection has paused processing its requests.

    `reasons` is a set of bit flags, and no request is processed while any flag is set.
    `frame_waits` is true if a request, or its beginning, has been read but cannot be processed yet.
    """

    __slots__ = ("_reading_paused", "frame_waits", "reasons", "transport")

    transport: asyncio.Transport

    def __init__(self) -> None:
        self.reasons = 0
        self.frame_waits = False
        self._reading_paused = False

    def update_reading(self) -> None:
        """Pause or resume reading from the connection's socket.

        Reading is paused while a request waits to be processed, and while the connection is
        muted by a handler, throttled, out of request memory or shutting down.
        """
        if self.reasons & CLOSED:
            return
        pause = self.frame_waits or self.reasons & _STOPS_READING != 0
        if pause != self._reading_paused:
            self._reading_paused = pause
            if pause:
                self.transport.pause_reading()
            else:
                self.transport.resume_reading()
