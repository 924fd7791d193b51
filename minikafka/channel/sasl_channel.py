"""A broker connection whose SASL session is renewed while it is in use (KIP-368)."""

from collections.abc import Callable, Sequence
from math import inf
from typing import Final

from minikafka.channel.channel import Channel, Deliver
from minikafka.channel.errors import ChannelError
from minikafka.protocol.apis import ApiKey
from minikafka.protocol.types import Buffer

_SASL_APIS: Final = frozenset({ApiKey.SASL_HANDSHAKE, ApiKey.SASL_AUTHENTICATE})


class SaslChannel(Channel):
    """A broker connection that holds requests back while its SASL session is renewed.

    Once the session is due for renewal, the next request triggers a call of `on_session_end`. From
    then until `begin_session` is called, only SASL requests are sent, and the other requests wait
    in order. `on_session_end` receives the number of seconds that the requests in flight may still
    take, because the broker answers those requests first.
    """

    def __init__(self, address: tuple[str, int], client_id: str | None) -> None:
        super().__init__(address, client_id)
        self.on_session_end: Callable[[float], None] | None = None
        self._renew_at = inf
        self._held: list[tuple[int, int, Sequence[Buffer], float, Deliver | None]] = []

    @property
    def in_flight(self) -> int:
        """The number of requests that are waiting for a response or for SASL re-authentication to
        finish.
        """
        return len(self._in_flight) + len(self._held)

    def begin_session(self, renew_after_s: float) -> None:
        """Start a SASL session that must be renewed after `renew_after_s` seconds, and send the
        requests that were queued during authentication.
        """
        if self.identity is not None:
            # Kafka does not compare the ids of an ApiVersions request that precedes authentication.
            self.identity.is_confirmed = False
        self._renew_at = self._loop.time() + renew_after_s
        held, self._held = self._held, []
        for request in held:
            self.submit(*request)

    def submit(
        self,
        api_key: int,
        version: int,
        body: Sequence[Buffer],
        timeout_s: float,
        deliver: Deliver | None,
    ) -> None:
        if not self._hold(api_key, version, body, timeout_s, deliver):
            Channel.submit(self, api_key, version, body, timeout_s, deliver)

    def _hold(
        self,
        api_key: int,
        version: int,
        body: Sequence[Buffer],
        timeout_s: float,
        deliver: Deliver | None,
    ) -> bool:
        """Queue a request instead of sending it if the SASL session must be renewed first. Return
        whether the request was queued.
        """
        if (
            self.on_session_end is None
            or self._loop.time() < self._renew_at
            or api_key in _SASL_APIS
            or self.closed is not None
        ):
            return False
        self._held.append((api_key, version, body, timeout_s, deliver))
        if len(self._held) == 1:
            now = self._loop.time()
            self.on_session_end(max((sent.deadline - now for sent in self._in_flight), default=0))
        return True

    def _end(self, reason: ChannelError) -> None:
        # The callback refers to this channel, so clearing it breaks a reference cycle.
        self.on_session_end = None
        held, self._held = self._held, []
        super()._end(reason)
        for *_, deliver in held:
            if deliver is not None:
                deliver(None, 0, reason)
