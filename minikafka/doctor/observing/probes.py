"""Probes an address in the same steps as a client: DNS, TCP, TLS, authentication and a first
request.

If a step fails, further probes determine which protocol the port uses. Those probes send no
credentials.
"""

import asyncio
import ssl
from collections.abc import Awaitable, Callable, Collection, Iterable
from contextlib import ExitStack, closing
from ipaddress import ip_address
from typing import Final, NamedTuple

from minikafka.channel.channel import Channel
from minikafka.channel.connector import open_channel
from minikafka.channel.errors import ChannelError, RequestTimedOut, UnsupportedApi, is_refusal
from minikafka.channel.frame_receiver import UnexpectedTls
from minikafka.channel.sasl_mechanisms import AuthenticationFailed
from minikafka.channel.tcp import connect_tcp, resolve
from minikafka.doctor.observations import ANOTHER_NODE, Address, ConnectionPath, Obstacle, Probe
from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import ErrorCode, MalformedMessage
from minikafka.protocol.messages.describe_cluster import (
    DescribeClusterRequest,
    DescribeClusterResponse,
)
from minikafka.protocol.messages.describe_configs import (
    DescribeConfigsRequest,
    DescribeConfigsResource,
    DescribeConfigsResponse,
)
from minikafka.protocol.messages.metadata import MetadataRequest, MetadataResponse
from minikafka.protocol.messages.sasl_handshake import SaslHandshakeRequest, SaslHandshakeResponse
from minikafka_client import ClientError, Node, ResourceType, SaslError, TlsError
from minikafka_client.security.diagnosis import diagnose
from minikafka_client.security.settings import Security

CLIENT_ID: Final = "minikafka-doctor"
_CONTROLLERS: Final = 2
_PROPAGATION_S: Final = 1.0
"""How long it takes until all brokers of a healthy cluster know about a new topic."""


class Connector(NamedTuple):
    """How the `doctor` command connects to a node: a function that opens an authenticated
    connection, whether it uses TLS, and the timeout for each step.
    """

    open: Callable[[Address], Awaitable[Channel]]
    uses_tls: bool
    timeout_s: float


def as_client(security: Security, timeout_s: float) -> Connector:
    """Return a `Connector` that opens broker connections with a client's TLS and SASL settings."""
    authenticator = security.authenticator()

    async def open_and_authenticate(address: Address) -> Channel:
        channel = await open_channel(
            *address, client_id=CLIENT_ID, timeout_s=timeout_s, ssl=security.tls
        )
        with ExitStack() as on_failure:
            on_failure.callback(channel.close)
            if authenticator is not None:
                await authenticator.authenticate(channel, timeout_s)
            on_failure.pop_all()
        return channel

    return Connector(open_and_authenticate, security.tls is not None, timeout_s)


async def probe_connection_path(
    bootstrap: Iterable[Address], connector: Connector
) -> ConnectionPath:
    """Test the connection to each bootstrap address, and then to every broker address that the
    first responding broker advertises. Return the results.
    """
    probes = await probe_all(bootstrap, connector)
    given = list(probes)
    first = next((each for each in probes.values() if each.nodes and not each.is_controller), None)
    advertised = {n.node_id: Address(n.host, n.port) for n in first.nodes} if first else {}
    probes |= await probe_all(
        (each for each in advertised.values() if each not in probes), connector
    )
    brokers = [each for each in probes.values() if each.nodes and not each.is_controller]
    if len({each.topics for each in brokers}) > 1:
        await asyncio.sleep(_PROPAGATION_S)
        again = await probe_all((each.address for each in brokers), connector)
        probes |= _with_lasting_differences(brokers, again)
    return ConnectionPath(
        [probes[each] for each in given], {id_: probes[at] for id_, at in advertised.items()}
    )


def _with_lasting_differences(
    before: Collection[Probe], after: dict[Address, Probe]
) -> dict[Address, Probe]:
    """Compare two rounds of Metadata responses from the same brokers.

    Return the results of the first round by address, without the topics that appeared or
    disappeared between the rounds. Those topics were being created or deleted.
    """
    passing: set[str] = set()
    for each in before:
        if after[each.address].obstacle is None:
            passing |= each.topics ^ after[each.address].topics
    return {each.address: each._replace(topics=each.topics - passing) for each in before}


async def probe_all(
    addresses: Iterable[Address], connector: Connector, expected_ids: Collection[int] = ()
) -> dict[Address, Probe]:
    """Connect to all of the given addresses concurrently. Return, by address, the cluster metadata
    that the node reported or the reason why the connection failed.

    `expected_ids` lists node ids to try when identifying each node, in addition to the ids that the
    node reports.
    """
    probes = (_probe(address, connector, expected_ids) for address in dict.fromkeys(addresses))
    return {each.address: each for each in await asyncio.gather(*probes)}


async def _probe(address: Address, connector: Connector, expected_ids: Collection[int]) -> Probe:
    probe = await probe_port(address, connector.timeout_s)
    if probe.obstacle is not None:
        return probe
    try:
        channel = await connector.open(address)
    except (ChannelError, ClientError) as error:
        obstacle, detail = await _why_not_opened(address, connector, error)
        return probe._replace(obstacle=obstacle, detail=detail)
    try:
        with closing(channel):
            probe = await _ask_about_cluster(channel, probe, connector.timeout_s)
            if probe.is_controller and probe.leader_id < 0:
                probe = probe._replace(is_denied=await _is_denied(channel, connector.timeout_s))
            candidates = {*expected_ids, *(node.node_id for node in probe.nodes)}
            return probe._replace(node_id=await _node_id(channel, candidates, connector.timeout_s))
    except RequestTimedOut:
        return probe._replace(obstacle=Obstacle.SILENT)
    except ChannelError:
        # A SASL listener answers ApiVersions but closes the connection on any other request.
        mechanisms = await _mechanisms(address, connector)
        obstacle = Obstacle.WANTS_LOGIN if mechanisms else Obstacle.CLOSED
        return probe._replace(obstacle=obstacle, detail=" or ".join(mechanisms))


async def probe_port(address: Address, timeout_s: float) -> Probe:
    """Check that an address resolves in DNS and accepts a TCP connection, and return the result."""
    try:
        async with asyncio.timeout(timeout_s):
            ips = await resolve(*address)
    except OSError as error:
        return Probe(address, Obstacle.UNKNOWN_NAME, _reason(error, timeout_s))
    is_loopback = all(ip_address(ip).is_loopback for ip in ips)
    try:
        transport, _ = await connect_tcp(asyncio.Protocol, *address, timeout_s=timeout_s)
    except OSError as error:
        obstacle = Obstacle.REFUSED if is_refusal(error) else Obstacle.UNREACHABLE
        return Probe(address, obstacle, _reason(error, timeout_s), is_loopback)
    transport.abort()
    return Probe(address, is_loopback=is_loopback)


def _reason(error: Exception, timeout_s: float) -> str:
    return getattr(error, "strerror", None) or str(error) or f"no response within {timeout_s:g} s"


async def _ask_about_cluster(channel: Channel, probe: Probe, timeout_s: float) -> Probe:
    try:
        channel.version_of(ApiKey.METADATA)
    except UnsupportedApi:
        request = DescribeClusterRequest(endpoint_type=_CONTROLLERS)
        quorum = await channel.call(request, DescribeClusterResponse, timeout_s)
        return probe._replace(
            is_controller=True,
            cluster_id=quorum.cluster_id or None,
            nodes=tuple(Node(each.broker_id, each.host, each.port) for each in quorum.brokers),
            leader_id=quorum.controller_id,
        )
    answer = await channel.call(MetadataRequest(topics=None), MetadataResponse, timeout_s)
    # Any unfenced broker can be named as the controller, so without one, all listed are fenced.
    active = () if answer.controller_id == -1 else answer.brokers
    return probe._replace(
        cluster_id=answer.cluster_id,
        nodes=tuple(sorted(Node(each.node_id, each.host, each.port) for each in active)),
        topics=frozenset(each.name for each in answer.topics if each.name),
    )


async def _is_denied(channel: Channel, timeout_s: float) -> bool:
    """Return whether a controller denies this connection access to the cluster's configs.

    Until it has loaded the ACLs, it responds with NOT_CONTROLLER to everyone except super users.
    """
    defaults = DescribeConfigsResource(
        resource_type=ResourceType.BROKER, resource_name="", configuration_keys=["broker.id"]
    )
    try:
        request = DescribeConfigsRequest(resources=[defaults])
        results = (await channel.call(request, DescribeConfigsResponse, timeout_s)).results
    except UnsupportedApi:
        return False
    denials = ErrorCode.NOT_CONTROLLER, ErrorCode.CLUSTER_AUTHORIZATION_FAILED
    return any(each.error_code in denials for each in results)


async def _node_id(channel: Channel, candidates: Collection[int], timeout_s: float) -> int | None:
    """Determine which of the candidate node ids belongs to the node at the other end of a
    connection.

    No response contains the sender's id, but a node rejects DescribeConfigs for any broker id
    except its own. Return `ANOTHER_NODE` if the node rejects all candidates, and None if the check
    is inconclusive.
    """
    resources = [
        DescribeConfigsResource(
            resource_type=ResourceType.BROKER,
            resource_name=str(node_id),
            configuration_keys=["broker.id"],
        )
        for node_id in candidates
    ]
    try:
        request = DescribeConfigsRequest(resources=resources)
        results = (await channel.call(request, DescribeConfigsResponse, timeout_s)).results
    except UnsupportedApi:
        return None
    own = [int(each.resource_name) for each in results if not each.error_code]
    if {each.error_code for each in results} == {ErrorCode.INVALID_REQUEST}:
        return ANOTHER_NODE
    return own[0] if len(own) == 1 else None


async def _mechanisms(address: Address, connector: Connector) -> list[str]:
    """Return the SASL mechanisms that a listener offers, or an empty list if the request fails.

    The request names a nonexistent mechanism, so that the broker responds with its list.
    """
    try:
        with closing(await connector.open(address)) as channel:
            request = SaslHandshakeRequest(mechanism="WHICH")
            answer = await channel.call(request, SaslHandshakeResponse, connector.timeout_s)
    except ChannelError, ClientError:
        return []
    return sorted(answer.mechanisms)


# --- detecting which protocol a port uses


async def _why_not_opened(
    address: Address, connector: Connector, error: ChannelError | ClientError
) -> tuple[Obstacle, str]:
    causes: list[BaseException] = [error]
    while causes[-1].__cause__ is not None:
        causes.append(causes[-1].__cause__)
    text = str(error).replace(f"{address.host}:{address.port}: ", "")
    if any(isinstance(each, SaslError | AuthenticationFailed) for each in causes):
        return Obstacle.LOGIN_FAILED, text
    if isinstance(causes[-1], UnexpectedTls):
        return Obstacle.WANTS_TLS, ""
    is_silent = any(isinstance(each.__context__ or each, TimeoutError) for each in causes)
    is_silent |= isinstance(causes[-1], RequestTimedOut)
    # A server that timed out is probably frozen, so use a shorter timeout for further probes.
    timeout_s = connector.timeout_s / 4 if is_silent else connector.timeout_s
    if not connector.uses_tls and await _speaks_tls(address, timeout_s):
        return Obstacle.WANTS_TLS, ""
    if connector.uses_tls and isinstance(error, ChannelError):
        if await _speaks_plainly(address, timeout_s):
            return Obstacle.WANTS_NO_TLS, ""
        reason = diagnose(error, address, uses_tls=True)
        is_tls = isinstance(reason, TlsError) or "after the TLS handshake" in str(reason)
        if is_tls and not await _speaks_http(address, timeout_s):
            return Obstacle.TLS_FAILED, str(reason)
    if await _speaks_http(address, timeout_s):
        return Obstacle.WEB_SERVER, ""
    if isinstance(causes[-1], MalformedMessage):
        return Obstacle.NOT_KAFKA, text
    return (Obstacle.SILENT if is_silent else Obstacle.CLOSED), text


async def _speaks_plainly(address: Address, timeout_s: float) -> bool:
    try:
        (await open_channel(*address, client_id=CLIENT_ID, timeout_s=timeout_s)).close()
    except ChannelError:
        return False
    return True


async def _speaks_tls(address: Address, timeout_s: float) -> bool:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    # Nothing is sent over this connection, so the server's identity does not need to be verified.
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    try:
        transport, _ = await connect_tcp(
            asyncio.Protocol,
            *address,
            timeout_s=timeout_s,
            ssl=context,
            server_hostname=address.host,
        )
    except OSError as error:
        return isinstance(error, ssl.SSLError) and "ALERT" in str(error.reason)
    transport.abort()
    return True


async def _speaks_http(address: Address, timeout_s: float) -> bool:
    try:
        async with asyncio.timeout(timeout_s):
            reader = asyncio.StreamReader()
            transport, _ = await connect_tcp(lambda: asyncio.StreamReaderProtocol(reader), *address)
            with closing(transport):
                transport.write(b"OPTIONS * HTTP/1.0\r\n\r\n")
                return await reader.readexactly(5) == b"HTTP/"
    except OSError, EOFError:
        return False
