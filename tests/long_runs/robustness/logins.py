"""Sends malformed frames before and during SASL authentication, never with valid credentials.

Each bad frame gets a new connection, where it replaces one step of an otherwise well-formed
exchange. A Metadata request follows. The broker may respond to the authentication APIs, but must
then close the connection.
"""

import struct
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from harness.brokers.broker import RunningBroker, Software
from harness.protocol.peer import Peer, framed
from harness.security.logins import OAUTHBEARER, SHA_256, SHA_512, on_ports, password_change

from long_runs.robustness.fuzzer import BadAnswerError, Fuzzer, FuzzRequest
from minikafka.channel.sasl_mechanisms import oauth_bearer
from minikafka.protocol.apis import ApiKey, response_class
from minikafka.protocol.codec import encode
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.api_versions import ApiVersionsRequest
from minikafka.protocol.messages.metadata import MetadataRequest
from minikafka.protocol.messages.sasl_authenticate import SaslAuthenticateRequest
from minikafka.protocol.messages.sasl_handshake import SaslHandshakeRequest
from minikafka.server.security.sasl.unsecured_tokens import UnsecuredLogin

OF_A_LOGIN = (ApiKey.API_VERSIONS, ApiKey.SASL_HANDSHAKE, ApiKey.SASL_AUTHENTICATE)
SENTINEL = 0x5E971AE1
_TOKEN = UnsecuredLogin({"unsecuredLoginStringClaim_sub": "alice"}).token(0)
MESSAGES = {
    "PLAIN": [b"alice\0alice\0guessed"],
    SHA_256: [b"n,,n=alice,r=abc", b"c=biws,r=abc,p=" + b"A" * 43 + b"="],
    SHA_512: [b"n,a=alice,n=alice,r=abc,tokenauth=true", b"c=biws,r=abc,p=AAAA"],
    "OAUTHBEARER": [next(oauth_bearer(_TOKEN, {"a": "b"})), b"\x01"],
}


def broker_with_sasl(directory: Path, sasl_port: int) -> RunningBroker:
    """Return a broker with an additional SASL listener. Its usual listener stays plaintext."""
    broker = RunningBroker(directory, software=Software.MINIKAFKA)
    own = {
        "connection.failed.authentication.delay.ms": "0",
        "listener.name.client.oauthbearer.sasl.jaas.config": OAUTHBEARER
        + " unsecuredValidatorRequiredScope=what-no-token-has;",
    }
    broker.configure(on_ports(broker, sasl_port) | own)
    return broker


class SaslFuzzer(Fuzzer):
    """A fuzzer that sends its frames to the SASL listener."""

    def __init__(self, broker: RunningBroker, seed: int, sasl_port: int) -> None:
        super().__init__(broker, seed)
        self._sasl_port = sasl_port
        with Peer(broker.host, broker.port) as peer:
            peer.call(password_change("alice", "alice-secret", SHA_256), 0)

    def run(self, count: int) -> None:
        """Send `count` bad frames. Raises BadAnswerError if the broker misbehaves."""
        for _ in range(count):
            payloads = self._login_with_a_fault()
            with Peer(self.broker.host, self._sasl_port) as peer:
                self._validate_login(payloads, list(_answers(peer, payloads)))
            self.outcomes["closed"] += 1

    def _login_with_a_fault(self) -> list[bytes]:
        source = self.source
        mechanism, is_bare = source.choice(sorted(MESSAGES)), source.random() < 0.2
        messages = list(MESSAGES[mechanism])
        lot = source.random()
        if lot < 0.4:
            position = source.randrange(len(messages))
            messages[position] = self._mutator.damaged(messages[position])
        steps = [
            framed(ApiVersionsRequest(), 0)[4:],
            framed(SaslHandshakeRequest(mechanism=mechanism), 0 if is_bare else 1)[4:],
            *(each if is_bare else _authenticate(each, source.randint(0, 2)) for each in messages),
        ]
        if lot >= 0.4:
            position = source.randrange(len(steps))
            steps[position] = (
                self._mutator.damaged(steps[position]) if lot < 0.7 else self._next_request().data
            )
        return steps

    def _validate_login(self, payloads: list[bytes], answers: list[bytes]) -> None:
        sent = " ".join(payload.hex() for payload in payloads)
        last_payload = b"".join(payloads[len(answers) - 1 : len(answers)])
        if answers and self._is_refusal(answers[-1], last_payload):
            answers = answers[:-1]  # Kafka also sends this before it closes the connection.
        if any(answer.startswith(SENTINEL.to_bytes(4)) for answer in answers):
            raise BadAnswerError(f"the broker served an unauthenticated client that sent {sent}")
        for payload, answer in zip(payloads, answers, strict=False):
            if _needs_authentication(payload, answer):
                raise BadAnswerError(
                    f"{payload.hex()} was answered before authentication in {sent}"
                )
        self.outcomes["answered"] += len(answers)

    def _is_refusal(self, answer: bytes, payload: bytes) -> bool:
        """Return whether a response has ILLEGAL_SASL_STATE, or has no entry that could hold it."""
        body, blank = answer[4:], {0, 1, 0xFF}
        if ErrorCode.ILLEGAL_SASL_STATE.to_bytes(2) in body or set(body) <= blank:
            return True
        if not _needs_authentication(payload, answer):
            return False
        # A refusal may hold defaults and the ids of the request, as for a topic without partitions.
        number = int.from_bytes(answer[:4], signed=True)
        request = FuzzRequest(payload, number, is_well_formed=False)
        if self._error_codes_in(request, answer):
            return False
        key, version = request.api
        return set(body) <= blank.union(payload, encode(response_class(key)(), version))


def _needs_authentication(payload: bytes, answer: bytes) -> bool:
    """Return whether `answer` responds to `payload`, and that request is no part of a login."""
    has_header = len(payload) >= 8 and answer[:4] == payload[4:8]
    return has_header and int.from_bytes(payload[:2]) not in OF_A_LOGIN


def _authenticate(message: bytes, version: int) -> bytes:
    return framed(SaslAuthenticateRequest(auth_bytes=message), version)[4:]


def _answers(peer: Peer, payloads: list[bytes]) -> Iterator[bytes]:
    """Send the payloads, and yield all responses until the broker closes the connection."""
    frames = [struct.pack(">i", len(payload)) + payload for payload in payloads]
    # The request is sent twice, because OAUTHBEARER may read the first as a token and reject it
    # only later.
    frames += [framed(MetadataRequest(topics=[]), 1, correlation_id=SENTINEL)] * 2
    try:
        with suppress(ConnectionError):
            peer.socket.sendall(b"".join(frames))
            while True:
                yield peer._receive(int.from_bytes(peer._receive(4)))
    except TimeoutError as error:
        raise BadAnswerError(
            f"the connection stayed open after {b''.join(frames).hex()}"
        ) from error
