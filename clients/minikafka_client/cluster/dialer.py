"""Opens a connection (TCP, TLS, ApiVersions and SASL) and explains why an attempt failed.

Some services hang up on a new version of ApiVersions instead of answering `UNSUPPORTED_VERSION`.
After a hang-up, the SDK asks with version 0, and then connects with the version that the peer
announces. It uses the connection of version 0 only if the peer keeps it open and hangs up again. A
restarting broker also hangs up, but then announces the version whose handshake checks its identity.
Each connection to such a service takes three attempts. Nodes never fall back after a hang-up.
"""

import asyncio
import logging
from contextlib import ExitStack
from functools import partial
from typing import Final

from minikafka import __version__
from minikafka.channel.connector import connect, find_ips, share_timeout
from minikafka.channel.errors import (
    ConnectFailed,
    ConnectionLost,
    LookupFailed,
    UnsupportedApi,
    WrongNode,
)
from minikafka.channel.identity import ExpectedNode
from minikafka.protocol.apis import ApiKey
from minikafka_client.cluster.client_channel import ClientChannel, Traffic
from minikafka_client.cluster.lifetime import Lifetime
from minikafka_client.cluster.reachability import Address, Reachability
from minikafka_client.config import ClientConfig
from minikafka_client.errors import AuthenticationError, ClientError, NotConnected
from minikafka_client.observability.metrics import Metrics
from minikafka_client.security.diagnosis import diagnose

logger = logging.getLogger("minikafka_client")

SOFTWARE: Final = ("minikafka-client", __version__)
_PROBE_INTERVAL_S: Final = 10.0


class Dialer:
    """Opens and re-authenticates a client's connections, and records which brokers are
    reachable.
    """

    def __init__(
        self, config: ClientConfig, lifetime: Lifetime, reachability: Reachability, metrics: Metrics
    ) -> None:
        self._config = config
        self._lifetime = lifetime
        self._reachability = reachability
        self._authenticator = config.security.authenticator()
        self._probed: set[Address] = set()
        self._last_ips: dict[Address, str] = {}
        self.traffic = Traffic(metrics)
        self._created = metrics.counter("connection-creation-total")
        self._failed = metrics.counter("connection-error-total")
        self._rejected = metrics.counter("failed-authentication-total")
        self._renewed = metrics.counter("successful-reauthentication-total")

    async def dial(
        self, address: Address, label: str, expected: ExpectedNode | None
    ) -> ClientChannel:
        """Connect to a broker, authenticate if SASL is configured, and return the connection.

        `label` identifies the address in messages. Raise NotConnected or AuthenticationError on
        failure, which includes that another node than the `expected` one answers.
        """
        self._reachability.trying(address, label)
        try:
            channel = await self._connect(address, expected)
            await self._authenticate(channel)
        except (NotConnected, AuthenticationError) as error:
            (self._failed if error.retriable else self._rejected).value += 1
            if isinstance(error.__cause__, WrongNode):
                self._reachability.reached(address)
                self._reachability.wrong_node(address, label, str(error))
            else:
                self._reachability.failed(address, str(error))
            raise type(error)(f"{label}: {error}") from error.__cause__
        self._reachability.reached(address)
        if (identity := channel.identity) is not None:
            channel.on_wrong_node = partial(self._reachability.wrong_node, address, label)
            if identity.is_confirmed:
                self._reachability.right_node(label)
        self._created.value += 1
        max_idle_s = (self._config.connections_max_idle_ms or 0) / 1000
        channel.configure_idle_handling(max_idle_s, keepalive=self._config.socket_keepalive_enable)
        return channel

    async def _connect(
        self, address: Address, expected: ExpectedNode | None = None
    ) -> ClientChannel:
        """Connect to a broker by trying each IP address of its host name in turn (KIP-302).

        The connect timeout starts after the lookup of the name, and is divided among the IP
        addresses.
        """
        config, tls = self._config, self._config.security.tls
        ips = sorted(
            await self._find_ips(address), key=lambda ip: ip != self._last_ips.get(address)
        )
        failures: list[ConnectFailed] = []
        for ip, share_s in share_timeout(ips, config.connect_timeout_s):
            try:
                channel = await self._connect_to(ip, address, share_s, expected)
            except ConnectFailed as error:
                failures.append(error)
            else:
                self._last_ips[address] = ip
                self._reachability.note_handshake(address, channel.handshake_s)
                return channel
        # An error from an address that has a listener is more informative than a refused
        # connection.
        failures.sort(key=lambda error: error.refused)
        reasons = {diagnose(each, address, uses_tls=tls is not None): each for each in failures}
        reason = min(reasons, key=lambda each: each.retriable)
        raise reason from reasons[reason]

    async def _connect_to(
        self, ip: str, address: Address, timeout_s: float, expected: ExpectedNode | None
    ) -> ClientChannel:
        """Connect to one IP address, even if the peer hangs up on a new version of ApiVersions.

        A restarting broker also hangs up, so nothing is remembered for the next connection.
        """
        now, tls = asyncio.get_running_loop().time, self._config.security.tls
        new_channel = partial(ClientChannel, address, self._config.client_id, self.traffic)
        deadline = now() + timeout_s

        async def attempt(**limit: int) -> ClientChannel:
            began = now()
            left_s = max(deadline - began, 0)
            channel = await connect(
                new_channel, address, left_s, SOFTWARE, tls, ips=[ip], expected=expected, **limit
            )
            channel.handshake_s = now() - began
            return channel

        try:
            return await attempt()
        except ConnectFailed as error:
            # Two more attempts must fit, or the caller's timeout would hide the hang-up.
            if not _is_hang_up(error) or deadline - now() < timeout_s * 2 / 3:
                raise
            try:
                async with asyncio.timeout((deadline - now()) / 2):
                    oldest = await attempt(at_most=0)
            except TimeoutError:
                # Another protocol's server may wait for more bytes than this request has.
                raise error from error.__cause__
        with ExitStack() as unless_used:
            unless_used.callback(oldest.close)
            try:
                return await attempt(at_most=oldest.version_of(ApiKey.API_VERSIONS))
            except UnsupportedApi:
                pass  # The peer does not list ApiVersions itself.
            except ConnectFailed as error:
                # A proxy may announce its broker's versions without accepting them. A broker that
                # restarts would have closed both connections.
                if not _is_hang_up(error) or oldest.closed is not None:
                    raise
            unless_used.pop_all()
        return oldest

    async def _find_ips(self, address: Address) -> list[str]:
        with self._reachability.looking_up(address):
            try:
                return await find_ips(address)
            except LookupFailed as error:
                raise diagnose(error, address, uses_tls=False) from error.__cause__

    async def _authenticate(self, channel: ClientChannel, busy_s: float = 0) -> None:
        if self._authenticator is None:
            return
        timeout_s = busy_s + self._config.connect_timeout_s
        try:
            renew_after_s = await self._authenticator.authenticate(channel, timeout_s)
        except BaseException:
            channel.close("not authenticated")
            raise
        channel.on_session_end = partial(self._renew_soon, channel)
        channel.begin_session(renew_after_s)

    def _renew_soon(self, channel: ClientChannel, busy_s: float) -> None:
        self._lifetime.spawn_restartable(partial(self._renew, channel, busy_s), "re-authenticate")

    async def _renew(self, channel: ClientChannel, busy_s: float) -> None:
        try:
            await self._authenticate(channel, busy_s)
        except ClientError as error:
            # If the problem persists, the next connection attempt raises it to the caller.
            logger.warning("%s:%d: re-authentication failed: %s", *channel.address, error)
        else:
            self._renewed.value += 1

    def probe_soon(self, address: Address, label: str) -> None:
        """Check in the background whether a broker responds on a new connection.

        A frozen or unreachable broker does not close its connections, so only this check can
        distinguish it from a slow request. Each address is checked at most once every ten seconds.
        """
        if address not in self._probed and not self._lifetime.closed:
            self._probed.add(address)
            self._lifetime.spawn_restartable(partial(self._probe, address, label), "probe")

    async def _probe(self, address: Address, label: str) -> None:
        self._reachability.trying(address, label)
        try:
            (await self._connect(address)).close()
        except ClientError as error:
            self._reachability.failed(address, str(error))
        else:
            self._reachability.reached(address)
        await asyncio.sleep(_PROBE_INTERVAL_S)
        self._probed.discard(address)


def _is_hang_up(error: ConnectFailed) -> bool:
    """Return whether the peer closed or reset the connection instead of answering ApiVersions."""
    lost = error.__cause__
    return isinstance(lost, ConnectionLost) and isinstance(lost.__cause__, ConnectionError | None)
