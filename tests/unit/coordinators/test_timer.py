"""Tests of `CoordinatorTimer`."""

from minikafka.server.coordinators.timer import CoordinatorTimer


def drain(timer: CoordinatorTimer, now_ms: int) -> list[str]:
    found = []
    while (key := timer.pop_expired(now_ms)) is not None:
        found.append(key[0])
    return found


def test_keys_expire_in_deadline_order() -> None:
    timer = CoordinatorTimer()
    for name, due_ms in (("b", 20), ("a", 10), ("c", 30)):
        timer.schedule((name,), due_ms)
    assert timer.next_deadline_ms() == 10
    assert drain(timer, 9) == []
    assert drain(timer, 20) == ["a", "b"]
    assert drain(timer, 100) == ["c"]
    assert timer.next_deadline_ms() is None


def test_a_later_deadline_replaces_an_earlier_one() -> None:
    timer = CoordinatorTimer()
    timer.schedule(("a",), 10)
    timer.schedule(("a",), 50)
    assert drain(timer, 10) == []
    assert timer.next_deadline_ms() == 50
    assert drain(timer, 50) == ["a"]


def test_an_earlier_deadline_replaces_a_later_one() -> None:
    timer = CoordinatorTimer()
    timer.schedule(("a",), 50)
    timer.schedule(("a",), 10)
    assert drain(timer, 10) == ["a"]
    assert drain(timer, 50) == []


def test_cancelled_key_never_expires() -> None:
    timer = CoordinatorTimer()
    timer.schedule(("a",), 10)
    timer.cancel(("a",))
    assert timer.due(("a",)) is None
    assert drain(timer, 100) == []
    timer.schedule(("a",), 120)
    assert drain(timer, 120) == ["a"]
