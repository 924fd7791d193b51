"""The errors of a request that received no response on a channel.

    Exception
    └── ChannelError
        ├── ConnectFailed      the connection was refused, timed out, or reached no Kafka broker
        │   ├── LookupFailed   the host name could not be resolved
        │   └── WrongNode      the address leads to another node than the expected one
        ├── ConnectionLost     either side closed the connection before the response arrived
        ├── RequestTimedOut    the response did not arrive in time, so the channel was closed
        └── UnsupportedApi     the two sides have no version of the API in common

All errors except UnsupportedApi are `retriable`. A request without a response may or may not have
taken effect at the broker.
"""

from errno import ECONNREFUSED


class ChannelError(Exception):
    """The base class of the errors that are raised when a connection or a request to a broker
    fails.
    """

    retriable = True


class ConnectFailed(ChannelError):
    """A connection to the broker could not be established.

    `refused` is True if the broker's machine reported that nothing listens on the port. A network
    failure never causes that.
    """

    def __init__(self, text: str, *, refused: bool = False) -> None:
        super().__init__(text)
        self.refused = refused


class LookupFailed(ConnectFailed):
    """The host name could not be resolved, so nothing is known about the broker."""


class WrongNode(ConnectFailed):
    """The handshake showed that the address leads to another node than the expected one."""


class ConnectionLost(ChannelError):
    """The connection closed before the response arrived."""


class RequestTimedOut(ChannelError):
    """The response did not arrive within the request's timeout."""


class UnsupportedApi(ChannelError):
    """The broker does not support the API in any version that this client supports."""

    retriable = False


def is_refusal(error: OSError) -> bool:
    """Return whether a connection failed because nothing listens on the port."""
    # asyncio's default loop on Windows raises this class with an unrelated errno.
    return isinstance(error, ConnectionRefusedError) or error.errno == ECONNREFUSED
