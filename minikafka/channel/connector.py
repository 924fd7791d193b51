"""Opens a channel: connects to a broker and agrees on versions (KIP-511)."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import ExitStack
from typing import Any, Final, TypeVar

from minikafka.channel.channel import Channel
from minikafka.channel.errors import ChannelError, ConnectFailed, is_refusal
from minikafka.channel.frame_receiver import FRAME_MAX_BYTES
from minikafka.protocol.apis import ApiKey, valid_versions
from minikafka.protocol.codec import decode, encode_parts
from minikafka.protocol.errors import ErrorCode, error_code
from minikafka.protocol.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from minikafka.protocol.types import Buffer

C = TypeVar("C", bound=Channel)
NODE_SOFTWARE: Final = ("minikafka", "1")
_API_VERSIONS_MAX_BYTES: Final = 1 << 20


async def open_channel(
    host: str,
    port: int,
    *,
    client_id: str | None,
    timeout_s: float,
    software: tuple[str, str] = NODE_SOFTWARE,
    ssl: Any = None,
) -> Channel:
    """Connect and agree on versions, both within `timeout_s`. Raises ConnectFailed.

    `software` is the client's name and version as the broker shall know them (KIP-511); `ssl` is an
    ssl.SSLContext.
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
    """As `open_channel`, for a subclass of Channel; `ip` is one of the host's addresses to use."""
    loop = asyncio.get_running_loop()
    host, port = address
    name = host.removesuffix(".") if ssl else None  # neither SNI nor certificates have the dot
    try:
        with ExitStack() as on_failure:
            async with asyncio.timeout(timeout_s):
                _, channel = await loop.create_connection(
                    new_channel, ip or host, port, ssl=ssl, server_hostname=name
                )
                on_failure.callback(channel.close, "not opened")
                # The first bytes of another protocol, read as a size, must not be allocated.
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
    version = valid_versions(ApiKey.API_VERSIONS)[1]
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
    """The answer; a refusal of the version comes in version 0, whatever was asked for (KIP-511)."""

    def read(frame: Buffer, position: int) -> tuple[ApiVersionsResponse, int]:
        refused = int.from_bytes(frame[position : position + 2]) == ErrorCode.UNSUPPORTED_VERSION
        return decode(ApiVersionsResponse, 0 if refused else version, frame, position)

    body = encode_parts(request, version)
    return await channel.call_encoded(ApiKey.API_VERSIONS, version, body, read, timeout_s)


class Connector:
    """Opens one channel at a time, as an attempt that can be cancelled.

    A machine that has lost its power neither answers nor refuses. Whoever learns from the metadata
    that it is gone, or back as another process, need not wait for the connection to time out.
    `open_channel` is called as the function of that name is.
    """

    __slots__ = ("_attempt", "_open_channel", "_reason")

    def __init__(self, open_channel: Callable[..., Awaitable[Channel]] = open_channel) -> None:
        self._open_channel = open_channel
        self._attempt: asyncio.Timeout | None = None
        self._reason = ""

    async def open(self, host: str, port: int, *, client_id: str, timeout_s: float) -> Channel:
        """Connect and agree on versions. Raises ConnectFailed, also when it is cancelled."""
        try:
            async with asyncio.timeout(None) as self._attempt:
                channel = await self._open_channel(
                    host, port, client_id=client_id, timeout_s=timeout_s
                )
        except TimeoutError:
            raise ConnectFailed(f"{host}:{port}: {self._reason}") from None
        finally:
            is_wanted, self._attempt = self._attempt is not None, None
        if not is_wanted:  # cancelled in the moment in which it was open
            channel.close(self._reason)
            raise ConnectFailed(f"{host}:{port}: {self._reason}")
        return channel

    def cancel(self, reason: str) -> None:
        """End the attempt that is being made; nothing if there is none."""
        if self._attempt is not None:
            self._attempt.reschedule(asyncio.get_running_loop().time())
            self._attempt, self._reason = None, reason
