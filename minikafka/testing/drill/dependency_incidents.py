"""The incidents that make a service's work outside Kafka fail. `incidents` lists them."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Final

from minikafka.testing.drill.verdicts import NotReachedError

if TYPE_CHECKING:
    from minikafka.testing.drill.case import Case
    from minikafka.testing.drill.dependencies import Dependency, Outage

_BRIEF_S: Final = 2
_MOMENT_S: Final = 0.5
_REPLIES_MAX: Final = 8


def dependency_down(case: Case, outage: Outage) -> None:
    require_effect = _watch(case, outage)
    with outage.begin():
        case.note(f"a short outage begins: {outage.name}")
        case.send()
        case.sit_out(case.outage_s / 2)
    case.note("the outage ends")
    # A service that has skipped its failed records commits past them now.
    case.send(1)
    case.await_recovery(case.observer.has_committed_all, 2 * case.outage_s)
    with outage.begin():
        case.note(f"a longer outage begins: {outage.name}")
        case.send()
        case.sit_out(case.outage_s)
        case.service.kill()
    case.note("the outage ends")
    require_effect(False)


def stop_in_dependency_down(case: Case, outage: Outage) -> None:
    require_effect, has_committed_all = _watch(case, outage), case.observer.has_committed_all
    dependency = outage.dependency
    attempts = dependency.status().attempts if dependency else 0
    with outage.begin():
        case.note(f"an outage begins: {outage.name}")
        case.send()
        case.pause(_BRIEF_S)
        # A service that writes batches may not have tried yet, which only a proxy can see.
        case.wait(
            lambda: has_committed_all() or (dependency and dependency.status().attempts > attempts),
            case.outage_s - _BRIEF_S if dependency else case.pace_s,
        )
        case.service.ask_to_stop()
        is_still_working = not (case.service.ends_within(_BRIEF_S) or has_committed_all())
        if dependency and is_still_working:
            # It may only be slow to stop and to commit. A proxy's outage does not affect `results`.
            is_still_working = bool(case.tally().missing)
    case.note("the outage ends")
    case.service.await_stop()
    require_effect(is_still_working)


def lost_reply(case: Case, dependency: Dependency) -> None:
    _require_connection(dependency)
    # The proxy cannot tell which reply confirms a write, so each of the first few is lost in turn.
    for reply in range(1, _REPLIES_MAX + 1):
        if not _lose_reply(case, dependency, reply):
            if reply == 1:
                raise NotReachedError(f"the service got no reply from {dependency.name}")
            break
        # The failed record may have its result, so only later ones show that the service goes on.
        case.send(1)
        if not case.await_recovery(case.has_results, 2 * (case.outage_s + case.start_s)):
            break
    # Every outage ends with a restart, so a connection that is never replaced fails no case.
    case.service.ask_to_stop()
    case.service.await_stop()


def _lose_reply(case: Case, dependency: Dependency, reply: int) -> bool:
    """Send records, and return whether their work got as far as the reply with this number."""
    hits = dependency.status().hits

    def is_lost() -> bool:
        return dependency.status().hits > hits

    with dependency.failing("lose", reply):
        case.send(1)
        case.wait(lambda: is_lost() or case.has_results(), 2 * case.outage_s)
        case.wait(is_lost, _MOMENT_S)  # A result is visible before the work has ended.
    if was_lost := is_lost():
        case.note(f"{dependency.name} acts, but its reply {reply} is lost")
    return was_lost


def _watch(case: Case, outage: Outage) -> Callable[[bool], None]:
    """Return a function that raises NotReachedError unless the outage has had an effect since now.

    It must have left work undone, or delayed it, as the function's argument says. A proxy must also
    have touched a connection. That alone is not enough, because the client of a clustered database
    greets the proxy and then leaves it.
    """
    if dependency := outage.dependency:
        _require_connection(dependency)
    dead, hits = case.tally().dead, dependency.status().hits if dependency else 0

    def require_effect(has_delayed_work: bool) -> None:
        if not (has_delayed_work or (tally := case.tally()).missing or tally.dead - dead):
            raise NotReachedError(f"the service handled every record during {outage.name}")
        if dependency and dependency.status().hits == hits:
            raise NotReachedError(f"the service did not use its proxy during {outage.name}")

    return require_effect


def _require_connection(dependency: Dependency) -> None:
    if not dependency.status().connections:
        raise NotReachedError(f"the service never connected to {{{dependency.name}}}")
