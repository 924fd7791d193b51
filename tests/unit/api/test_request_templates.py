"""The memory that templates of requests take is bounded."""

from unit.api.both_ways import BothWays
from unit.api.test_fetch_both_ways import request as fetch_request
from unit.api.test_produce_both_ways import request as produce_request

from minikafka.api.request_templates import RequestTemplates


def test_requests_that_never_come_again_do_not_pile_up() -> None:
    templates = RequestTemplates()
    for number in range(40_000):
        templates.remember((9, b"%d" % number), number)
        templates.remember_head(number, number)
    assert len(templates.by_head) <= 1 << 14
    assert len(templates) <= 1 << 14
    assert templates.get((9, b"39999")) == 39_999


async def test_long_requests_are_not_remembered(both: BothWays) -> None:
    both.ask(fetch_request(11, "x" * 30_000), 11)
    both.ask(produce_request(7, "x" * 30_000), 7)
    assert not both.single.cluster.services.request_templates
