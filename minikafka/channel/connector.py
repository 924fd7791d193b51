"""Opens a connection to a broker and negotiates API versions (KIP-511)."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import ExitStack
from typing import Any, Final, TypeVar

from minikafka.channel.channel import Channel
from minikafka.channel.errors import ChannelError, ConnectFailed, is_refusal
from minikafka.channel.frame_receiver import FRAME_MAX_BYTES
from minikafka.channel.tcp import connect_tcp
from minikafka.protocol.apis import ApiKey
from minikafka.protocol.codec import decode, encode_parts
from minikafka.protocol.errors import ErrorCode, error_code
from minikafka.protocol.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from minikafka.protocol.types import Buffer

C = TypeVar("C", bound=Channel)
NODE_SOFTWARE: Final = ("minikafka", "1")
_API_VERSIONS_MAX_BYTES: Final = 1 << 20
_API_VERSIONS_VERSION: Final = 4
"""Version 5 only adds ids that this client does not send, and brokers before Kafka 4.4 reject it,
which would cost every connection to them a round trip.
"""


async def open_channel(
    host: str,
    port: int,
    *,
    client_id: str | None,
    timeout_s: float,
    software: tuple[str, str] = NODE_SOFTWARE,
    ssl: Any = None,
) -> Channel:
    """Connect to a broker, negotiate API versions and return the connection.

    Raise ConnectFailed if that fails or takes longer than `timeout_s`. `software` is the client's
    name and version, which are reported to the broker (KIP-511). `ssl` is an `ssl.SSLContext`, or
    None for plaintext.
    """
    address = (host, port)
    return await connect(lambda: Channel(address, client_id), address, timeout_s, software, ssl)


async def connect(
    new_channel: Callable[[], C],
    address: tuple[str, int],
    timeout_s: float,
    software: tuple[str, str],
    ssl: Any,
    *,
    ip: str | None = None,
) -> C:
    """Connect to a broker and negotiate API versions, or raise ConnectFailed.

    Return the connection object, which is created by calling `new_channel`. If `ip` is given,
    connect to that address instead of resolving the host name.
    """
    host, port = address
    # Neither SNI nor certificates use the trailing dot.
    name = host.removesuffix(".") if ssl else None
    try:
        with ExitStack() as on_failure:
            async with asyncio.timeout(timeout_s):
                _, channel = await connect_tcp(
                    new_channel, ip or host, port, ssl=ssl, server_hostname=name
                )
                on_failure.callback(channel.close, "the connection attempt failed")
                # Limit the first frame, because another protocol's first bytes could be read as a
                # huge size.
                channel.frame_max_bytes = _API_VERSIONS_MAX_BYTES
                await _agree_on_versions(channel, software, timeout_s)
                channel.frame_max_bytes = FRAME_MAX_BYTES
            on_failure.pop_all()
    except TimeoutError:
        raise ConnectFailed(f"{host}:{port}: no answer in {timeout_s:g} s") from None
    except (OSError, ChannelError) as error:
        refused = isinstance(error, OSError) and is_refusal(error)
        raise ConnectFailed(f"{host}:{port}: {error}", refused=refused) from error
    return channel


async def _agree_on_versions(channel: Channel, software: tuple[str, str], timeout_s: float) -> None:
    request = ApiVersionsRequest(
        client_software_name=software[0], client_software_version=software[1]
    )
    version = _API_VERSIONS_VERSION
    answer = await _api_versions(channel, request, version, timeout_s)
    if answer.error_code == ErrorCode.UNSUPPORTED_VERSION:
        theirs = [each for each in answer.api_keys if each.api_key == ApiKey.API_VERSIONS]
        version = min(version, theirs[0].max_version) if theirs else 0
        answer = await _api_versions(channel, request, version, timeout_s)
    if answer.error_code:
        raise ConnectFailed(f"ApiVersions: {error_code(answer.error_code).name}")
    channel.adopt_versions(answer)


async def _api_versions(
    channel: Channel, request: ApiVersionsRequest, version: int, timeout_s: float
) -> ApiVersionsResponse:
    """Send ApiVersions and return the response.

    An `UNSUPPORTED_VERSION` response always uses version 0 of the format (KIP-511).
    """

    def read(frame: Buffer, position: int) -> tuple[ApiVersionsResponse, int]:
        refused = int.from_bytes(frame[position : position + 2]) == ErrorCode.UNSUPPORTED_VERSION
        return decode(ApiVersionsResponse, 0 if refused else version, frame, position)

    body = encode_parts(request, version)
    return await channel.call_encoded(ApiKey.API_VERSIONS, version, body, read, timeout_s)


class Connector:
    """Opens one broker connection at a time, and allows the attempt to be cancelled.

    A machine that has lost power neither accepts nor refuses connections. A caller that learns from
    the metadata that the broker is gone or has restarted can cancel instead of waiting for the
    timeout. The `open_channel` argument is the function that opens a connection.
    """

    __slots__ = ("_attempt", "_open_channel", "_reason")

    def __init__(self, open_channel: Callable[..., Awaitable[Channel]] = open_channel) -> None:
        self._open_channel = open_channel
        self._attempt: asyncio.Timeout | None = None
        self._reason = ""

    async def open(self, host: str, port: int, *, client_id: str, timeout_s: float) -> Channel:
        """Connect to a broker and negotiate API versions. Raise ConnectFailed if the attempt fails
        or is cancelled with `cancel`.
        """
        try:
            async with asyncio.timeout(None) as self._attempt:
                channel = await self._open_channel(
                    host, port, client_id=client_id, timeout_s=timeout_s
                )
        except TimeoutError:
            raise ConnectFailed(f"{host}:{port}: {self._reason}") from None
        finally:
            is_wanted, self._attempt = self._attempt is not None, None
        if not is_wanted:  # `cancel` was called just as the channel opened.
            channel.close(self._reason)
            raise ConnectFailed(f"{host}:{port}: {self._reason}")
        return channel

    def cancel(self, reason: str) -> None:
        """Cancel the connection attempt in progress, if there is one."""
        if self._attempt is not None:
            self._attempt.reschedule(asyncio.get_running_loop().time())
            self._attempt, self._reason = None, reason
