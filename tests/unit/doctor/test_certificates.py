"""The doctor's findings about the expiry of certificates."""

from minikafka.doctor.judging.certificates import judge_certificates, judge_revocation_lists
from minikafka.doctor.observations import ListenerCertificate
from minikafka.server.security.tls.expiry import Expiry, ListExpiry

DAY_MS = 86_400_000


def in_days(days: int) -> list[Expiry]:
    return [Expiry(days * DAY_MS, (days - 14) * DAY_MS, "CN=node")]


def test_each_urgent_certificate_is_a_problem_and_the_next_is_a_note() -> None:
    served = [ListenerCertificate(str(days), in_days(days)) for days in (90, 15, -1, 13)]
    found = judge_certificates([*served, ListenerCertificate("unreadable")], 0)
    assert [(each.code, each.subjects, each.is_note) for each in found] == [
        ("certificate-expired", ("-1",), False),
        ("certificate-expires", ("13",), False),
        ("certificate-expires", ("15",), True),
    ]


def test_new_short_lived_certificate_is_no_problem_and_hides_none() -> None:
    brief = Expiry(DAY_MS, DAY_MS * 3 // 4, "CN=brief")
    served = [ListenerCertificate("A", [brief]), ListenerCertificate("B", [brief, *in_days(5)])]
    found = judge_certificates(served, 0)
    assert [(each.subjects, each.is_note) for each in found] == [(("B",), False), (("A",), True)]


def test_restart_is_advised_where_a_reload_cannot_work() -> None:
    def remedy(days: int, location: str | None) -> str:
        certificate = ListenerCertificate("SSL", in_days(days), in_days(90), location)
        return next(judge_certificates([certificate], 0, 1)).remedy

    assert "configs alter broker 1" in remedy(3, "/store")
    assert "Restart the node" in remedy(-1, "/store")
    assert "Restart the node" in remedy(3, None)


def test_revocation_list_is_a_problem_from_its_last_quarter() -> None:
    old, new = ListExpiry(40, 30, "CN=ca"), ListExpiry(90, 80, "CN=ca")

    def judged(wall_ms: int, loaded: tuple, stored: tuple) -> list[tuple[str, str]]:
        listener = ListenerCertificate("SSL", loaded_lists=loaded, stored_lists=stored)
        return [(e.code, e.remedy[:16]) for e in judge_revocation_lists([listener], wall_ms)]

    assert judged(29, (old,), (old,)) == []
    assert judged(30, (old,), (old,)) == [("revocation-list-expires", "Issue a new list")]
    assert judged(30, (old,), (new,)) == [("revocation-list-expires", "The node has not")]
    assert judged(41, (), (old,)) == [("revocation-list-expired", "Issue a new list")]
    assert judged(41, (new,), (new,)) == []
