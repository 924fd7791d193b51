"""The incidents that make a service's work outside Kafka fail. `incidents` lists them."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from minikafka.testing.drill.durations import BRIEF_S, MOMENT_S
from minikafka.testing.drill.verdicts import NotReachedError

if TYPE_CHECKING:
    from minikafka.testing.drill.case import Case
    from minikafka.testing.drill.dependencies import Dependency, Outage
    from minikafka.testing.drill.feed import Feed

_REPLIES_MAX: Final = 8


def dependency_down(case: Case[Feed], outage: Outage) -> None:
    effect = _Effect(case, outage)
    with case.outage(outage):
        case.send()
        # Only this outage shows that a service gives up, because the kill in the next rescues it.
        case.sit_out(case.outage_s if outage.dependency else case.outage_s / 2)
    # A service that has skipped its failed records commits past them now.
    case.send(1)
    case.await_recovery(case.feed.has_finished, 2 * case.outage_s)
    with case.outage(outage, "a second outage"):
        case.send()
        case.sit_out(case.outage_s)
        case.service.kill()
        has_delayed_work = case.feed.is_sending()
    effect.require(has_delayed_work=has_delayed_work)


def stop_in_dependency_down(case: Case[Feed], outage: Outage) -> None:
    effect, has_finished = _Effect(case, outage), case.feed.has_finished
    with case.outage(outage):
        case.send()
        case.pause(BRIEF_S)
        # A service that writes batches may not have tried yet, which only a proxy can see.
        can_see = outage.dependency and not outage.is_blind
        limit_s = case.outage_s - BRIEF_S if can_see else case.pace_s
        case.wait(lambda: has_finished() or effect.has_met_attempt(), limit_s)
        has_delayed_work = case.feed.is_sending()
        if not (case.stop_during_outage() or has_finished()):
            # It may only be slow to stop and to commit. A proxy's outage does not affect `results`.
            has_delayed_work |= not (outage.dependency and case.tally().has_results)
    case.service.await_stop()
    effect.require(has_delayed_work=has_delayed_work)


def lost_reply(case: Case[Feed], dependency: Dependency) -> None:
    _require_connection(dependency)
    case.latest_outage, has_met_write = f"a lost reply of {dependency.name}", False
    # The proxy cannot tell which reply confirms a write, so each of the first few is lost in turn.
    for reply in range(1, _REPLIES_MAX + 1):
        handled = len(case.tally().counts)
        if not _lose_reply(case, dependency, reply):
            if reply == 1:
                raise NotReachedError(f"the service got no reply from {dependency.name}")
            break
        has_met_write = has_met_write or len(case.tally().counts) > handled
        # The failed record may have its result, so only later ones show that the service goes on.
        case.send(1)
        if not case.await_recovery(case.has_results, 2 * (case.outage_s + case.start_s)):
            break
    if not has_met_write:
        case.doubts.append(
            f"no lost reply of {dependency.name} came with a new result, so none may have "
            "belonged to a write"
        )
    # Every outage ends with a restart, so a connection that is never replaced fails no case.
    case.service.stop()


def _lose_reply(case: Case[Feed], dependency: Dependency, reply: int) -> bool:
    """Send records, and return whether their work got as far as the reply with this number."""
    hits = dependency.status().hits

    def is_lost() -> bool:
        return dependency.status().hits > hits

    with dependency.failing("lose", reply):
        case.send(1)
        case.wait(lambda: is_lost() or case.has_results(), 2 * case.outage_s)
        case.wait(is_lost, MOMENT_S)  # A result is visible before the work has ended.
    if was_lost := is_lost():
        case.note(f"{dependency.name} acts, but its reply {reply} is lost")
    return was_lost


class _Effect:
    """What an outage has done to the service since this object was created."""

    def __init__(self, case: Case[Feed], outage: Outage) -> None:
        self._case, self._outage, self._proxy = case, outage, outage.dependency
        if self._proxy:
            _require_connection(self._proxy)
            self._before = self._proxy.status()
        self._dead = case.tally().dead

    def has_met_attempt(self) -> bool:
        return self._proxy is not None and self._proxy.status().attempts > self._before.attempts

    def require(self, *, has_delayed_work: bool) -> None:
        """Raise NotReachedError unless the outage has delayed work, or left it undone.

        A proxy must also have touched a connection. That alone is not enough, because the client
        of a clustered database greets the proxy and then leaves it. A stop cannot tell, and relies
        on the reset and the hang before it.
        """
        outage, tally = self._outage, self._case.tally()
        if not (has_delayed_work or tally.missing or tally.dead - self._dead):
            raise NotReachedError(f"the service handled every record during {outage.name}")
        if self._proxy and self._proxy.status().hits == (
            0 if outage.is_blind else self._before.hits
        ):
            raise NotReachedError(f"the service did not use its proxy during {outage.name}")


def _require_connection(dependency: Dependency) -> None:
    if not dependency.status().connections:
        raise NotReachedError(f"the service never connected to {{{dependency.name}}}")
