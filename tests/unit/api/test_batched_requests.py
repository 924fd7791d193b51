"""The requests in which a broker batches its work stay below the limit of the receiving broker."""

from types import SimpleNamespace

from minikafka.server.broker_services.broker_channels import BatchedRequests


def test_backlog_is_sent_in_order_in_requests_of_limited_size():
    sent = []
    channels = SimpleNamespace(
        is_own=lambda broker_id: False,
        send=lambda broker_id, request, on_response: sent.append((request, on_response)),
    )
    requests = BatchedRequests(channels, int, list, lambda *_: None, size_of=lambda item: 20_000)
    for item in range(8):
        requests.add(2, item)
    for _, on_response in sent:  # Each response makes the list longer.
        on_response(None)
    assert [items for items, _ in sent] == [[0], [1, 2, 3], [4, 5, 6], [7]]
