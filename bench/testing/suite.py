"""The tests that the benchmark times.

They use only the fixture's `bootstrap` address, so they run on both minikafka and Apache Kafka.
"""

from typing import Any

import pytest

from bench.testing.without_client import ask_each
from minikafka.testing import connect
from minikafka_client import Admin, Consumer, NewTopic, Producer


def test_one(kafka: Any) -> None:
    ask_each(kafka.bootstrap)


@pytest.mark.parametrize("number", range(20))
def test_twenty(kafka: Any, number: int) -> None:
    topic = f"orders{number}"
    with connect(Admin, kafka.bootstrap) as admin:
        admin.create_topic(NewTopic(topic, 1))
    with connect(Producer, kafka.bootstrap) as producer:
        producer.send(topic, b"order")
    with connect(Consumer, kafka.bootstrap, topic, group="billing", start="earliest") as consumer:
        assert next(iter(consumer)).value == b"order"
        consumer.commit()
