"""Queries a cluster that may be partly down, keeping the available results and recording
failures.

The failures are collected here, because every caller would have to merge them if each query
returned its own. The short timeouts are not the SDK's defaults, because applications must survive a
failover.
"""

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable, Iterable
from functools import partial
from typing import Final, NamedTuple

from minikafka.operations.liveness import LivenessCheck
from minikafka.runtime.tasks import Scope
from minikafka_client import Admin, BrokerError, ClientError, Timeout

DEFAULT_TIMEOUT_S: Final = 5.0
CONTROLLER: Final = -1
"""A pseudo broker id for requests that brokers forward to the controller."""
_SLOW_CLUSTER_TIMEOUT_S: Final = 60.0
"""The request timeout that applies as long as all brokers respond. It equals the default of
`default.api.timeout.ms`.
"""
_POLL_INTERVAL_S: Final = 0.05
_MAX_CONCURRENT: Final = 32
"""The maximum number of concurrent requests. The limit is high enough to hide network latency, and
low enough that the requests do not delay other clients.
"""


class Gap(NamedTuple):
    """A record of cluster data that could not be fetched, and the reason.

    `subject` names the data, such as `broker 3`, `orders-2` or `group billing`. `error` is the
    client's exception, or None if no request was sent because it could not have succeeded.
    """

    subject: str
    reason: str
    error: ClientError | None = None

    def __str__(self) -> str:
        return f"{self.subject}: {self.reason}"


class Survey:
    """Sends admin requests to a cluster that may be partly down, and records which data could not
    be fetched.

    Each request times out after `timeout_s`. If `liveness` is given to detect unavailable brokers,
    that limit applies only while a broker is unavailable, and a cluster that is merely slow gets
    one minute. A broker that has timed out is not queried again, so it causes only one delay.
    """

    def __init__(
        self,
        admin: Admin,
        timeout_s: float = DEFAULT_TIMEOUT_S,
        liveness: LivenessCheck | None = None,
    ) -> None:
        self.admin = admin
        self.timeout_s = timeout_s
        self.timeout_ms = 1000 * (timeout_s if liveness is None else _SLOW_CLUSTER_TIMEOUT_S)
        """The timeout in milliseconds to pass to admin client calls. The `request` method may
        cancel a call earlier if a broker is unavailable.
        """
        self._liveness = liveness
        self.silent_brokers: set[int] = set()
        self._gaps: dict[str, Gap] = {}

    @property
    def gaps(self) -> list[Gap]:
        """The cluster data that could not be fetched so far. Each entry names a broker, partition
        or other object, and the reason for its first failure.
        """
        return list(self._gaps.values())

    def for_optional_data(self) -> Survey:
        """Return a new `Survey` (a runner of admin requests) with the same settings and its own
        list of failures.

        Use it to fetch optional data, whose absence should not be reported to the user.
        """
        other = Survey(self.admin, self.timeout_s, self._liveness)
        other.silent_brokers = set(self.silent_brokers)
        return other

    def record_gap(self, subject: str, why: str | ClientError) -> None:
        """Record that the data about `subject` could not be fetched, and why."""
        if isinstance(why, str):
            gap = Gap(subject, why)
        else:
            gap = Gap(subject, str(why).removeprefix(f"{subject}: "), why)
        self._gaps.setdefault(subject, gap)

    def mark_if_unresponsive(self, broker_id: int, error: ClientError) -> None:
        """Stop querying a broker if the error shows that the broker did not respond at all."""
        if isinstance(error, Timeout) and not isinstance(error.__cause__, BrokerError):
            self.silent_brokers.add(broker_id)

    async def until(self, is_seen: Callable[[], Awaitable[bool]]) -> bool:
        """Poll the condition `is_seen` until it is true or `self.timeout_s` has passed. Return
        whether it became true.

        Use this method after changing the cluster, because brokers learn about changes with a
        delay.
        """
        loop = asyncio.get_running_loop()
        deadline = loop.time() + self.timeout_s
        while not await is_seen():
            if loop.time() >= deadline:
                return False
            await asyncio.sleep(_POLL_INTERVAL_S)
        return True

    async def should_give_up(self, waited_s: float) -> bool:
        """Return whether a caller that has already waited `waited_s` seconds for the cluster should
        stop waiting.

        The caller should stop after `self.timeout_s` if any broker is unavailable, and after
        `self.timeout_ms` in any case.
        """
        if waited_s < self.timeout_s:
            return False
        return 1000 * waited_s >= self.timeout_ms or await self._absence(None) is not None

    async def request[T](self, call: Callable[[float], Awaitable[T]], of: int | None = None) -> T:
        """Run the admin request `call(timeout_ms)` and return its result.

        `of` is the id of the broker that must respond, if known, or `CONTROLLER`. Raises
        ClientError if the request fails. If broker liveness is being checked, raises Timeout after
        about `self.timeout_s` when a required broker is unavailable or the controller has not
        responded.
        """
        if self._liveness is None:
            return await call(self.timeout_ms)

        async def ask() -> T:
            return await call(self.timeout_ms)

        # `Task.result()` below raises any exception.
        scope = Scope("survey", lambda name, error: None)
        try:
            asking: asyncio.Task[T] = scope.spawn(ask(), "question")
            watching = scope.spawn(
                self._until_absent(of, self._liveness.timeout_s), "liveness check"
            )
            await asyncio.wait((asking, watching), return_when=asyncio.FIRST_COMPLETED)
            if not asking.done():
                raise Timeout(f"no response in time: {watching.result()}")
            return asking.result()
        finally:
            await scope.close()

    async def _until_absent(self, of: int | None, interval_s: float) -> str:
        await asyncio.sleep(self.timeout_s - interval_s)
        while True:
            absence, _ = await asyncio.gather(self._absence(of), asyncio.sleep(interval_s))
            if absence is not None:
                return absence

    async def _absence(self, of: int | None) -> str | None:
        """Return a message such as "broker 2 is down" if the broker with the id `of` is known to be
        unavailable, and None otherwise.

        If `of` is None, any unavailable broker counts. If `of` is the pseudo id `CONTROLLER`, blame
        the controller whenever at least one broker responds, because this method is called only for
        requests that are slow.
        """
        absent = None if self._liveness is None else await self._liveness.absent()
        if absent is None:
            return None
        if of == CONTROLLER:
            return "the controller is not responding"
        for broker_ids, state in ((absent.silent, "not responding"), (absent.fenced, "down")):
            if missing := [each for each in sorted(broker_ids) if of in (None, each)]:
                return f"broker {missing[0]} is {state}"
        return None

    async def try_request[T](
        self, subject: str, call: Callable[[float], Awaitable[T]], of: int | None = None
    ) -> T | None:
        """Run the admin request `call(timeout_ms)` and return its result.

        If it raises ClientError, record that the data named by `subject` could not be fetched, and
        return None.
        """
        try:
            return await self.request(call, of)
        except ClientError as error:
            self.record_gap(subject, error)
            return None

    async def each[K, T](
        self,
        items: Iterable[K],
        subject_of: Callable[[K], str],
        call: Callable[[K, float], Awaitable[T]],
        broker_of: Callable[[K], int | None] = lambda _: None,
    ) -> dict[K, T]:
        """Run the admin request `call(item, timeout_ms)` for each item, and return the successful
        results by item.

        Failures are recorded in `self.gaps`. The requests run concurrently, and each timeout
        reduces the concurrency by one. Thousands of requests to the same dead broker therefore take
        only as long as a few.
        """
        wanted = list(dict.fromkeys(items))
        waiting = deque(wanted)
        found: dict[K, T] = {}

        async def work() -> None:
            while waiting:
                item = waiting.popleft()
                try:
                    found[item] = await self.request(partial(call, item), broker_of(item))
                except ClientError as error:
                    self.record_gap(subject_of(item), error)
                    if (broker_id := broker_of(item)) is not None:
                        self.mark_if_unresponsive(broker_id, error)
                    if isinstance(error, Timeout):
                        return

        await asyncio.gather(*(work() for _ in wanted[:_MAX_CONCURRENT]))
        for item in waiting:
            self.record_gap(subject_of(item), "skipped because too many other requests timed out")
        return {item: found[item] for item in wanted if item in found}

    async def each_broker[T](
        self, broker_ids: Iterable[int], call: Callable[[int, float], Awaitable[T]]
    ) -> dict[int, T]:
        """Run the admin request `call(broker_id, timeout_ms)` for each broker that has not timed
        out before.

        Return the successful results by broker id. Failed and skipped brokers are recorded in
        `self.gaps`.
        """
        asked = []
        for broker_id in broker_ids:
            if broker_id in self.silent_brokers:
                self.record_gap(f"broker {broker_id}", "no response")
            else:
                asked.append(broker_id)
        return await self.each(asked, "broker {}".format, call, lambda broker_id: broker_id)
