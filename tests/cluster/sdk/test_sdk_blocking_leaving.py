"""A blocking consumer keeps trying to leave its group while the coordinator is loading."""

import pytest

from minikafka.testing import Cluster
from minikafka_client.blocking import Admin, Consumer, Producer, ShareConsumer

LOADING = "COORDINATOR_LOAD_IN_PROGRESS"
REQUESTS = {
    "classic": "LeaveGroup",
    "consumer": "ConsumerGroupHeartbeat",
    "share": "ShareGroupHeartbeat",
}


@pytest.fixture
def kafka():
    with Cluster(topics=["orders"]) as cluster:
        with Producer(cluster.bootstrap) as producer:
            producer.send("orders", b"1")
        yield cluster


@pytest.mark.parametrize("kind", REQUESTS)
def test_a_member_leaves_after_several_refusals(kafka, kind):
    options = {"group": "g", "start": "earliest", "close_timeout_ms": 30_000}
    if kind == "share":
        consumer = ShareConsumer(kafka.bootstrap, "orders", **options)
    else:
        consumer = Consumer(kafka.bootstrap, "orders", group_protocol=kind, **options)
    with consumer:
        next(iter(consumer))
        kafka.faults.error(REQUESTS[kind], LOADING, count=4)
    with Admin(kafka.bootstrap) as admin:
        describe = admin.describe_share_group if kind == "share" else admin.describe_group
        assert not describe("g").members


def test_close_raises_the_error_of_on_revoked_if_leaving_runs_out_of_time(kafka):
    def save_results(partitions):
        raise ValueError("the results were not saved")

    options = {"group": "g", "start": "earliest", "on_revoked": save_results}
    with Consumer(kafka.bootstrap, "orders", **options) as consumer:
        next(consumer)
        kafka.faults.error("LeaveGroup", LOADING)
        with pytest.raises(ValueError, match="not saved"):
            consumer.close(2000)
