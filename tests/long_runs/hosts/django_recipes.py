"""Runs the Django recipes of docs/reference/api/blocking.md."""

import re

import django
import pytest
from django.conf import settings
from django.core.cache import caches
from django.db import connection, models
from django.db.backends.signals import connection_created
from harness.brokers.broker import PROJECT

from minikafka_client.blocking import Producer, Service


@pytest.fixture(scope="module")
def closed_connections():
    """Close every thread's database connection, which Django leaves to the garbage collector."""
    opened = []

    def remember(connection, **_):
        opened.append(connection.connection)

    connection_created.connect(remember)
    yield
    for each in opened:
        each.close()


@pytest.fixture(scope="module")
def recipes(tmp_path_factory, closed_connections):
    path = tmp_path_factory.mktemp("django") / "database"
    settings.configure(
        DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": path}}
    )
    django.setup()

    class FailedEvent(models.Model):
        topic, value, error = models.TextField(), models.BinaryField(), models.TextField()

        class Meta:
            app_label = "shop"

    with connection.schema_editor() as editor:
        editor.create_model(FailedEvent)
    page = (PROJECT / "docs/reference/api/blocking.md").read_text()
    (source,) = re.findall(r"```py\n(.*?)```", page, re.DOTALL)
    exec(source, scope := {"FailedEvent": FailedEvent})
    return scope


@pytest.mark.parametrize("follows_recipe", [True, False])
def test_a_service_opens_one_cache_connection_per_thread(kafka, recipes, follows_recipe):
    def process(_):
        used.append(caches["default"])
        if len(used) == 100:
            service.stop()

    kafka.create_topic("events")
    with Producer(kafka.bootstrap) as producer:
        producer.send_many("events", [b""] * 100)
    used, recipes["process"] = [], process
    handler = recipes["handle"] if follows_recipe else process
    service = Service(handler, kafka.bootstrap, "events", group="g", concurrency=4, order="none")
    service.run()
    assert len(set(used)) in (range(1, 5) if follows_recipe else [100])


def test_a_failed_record_is_stored_with_the_orm(kafka, recipes):
    kafka.create_topic("events")
    with Producer(kafka.bootstrap, on_undelivered=recipes["store"]) as producer:
        producer.post("events", b"small")
        producer.post("events", bytes(2_000_000))
    (row,) = recipes["FailedEvent"].objects.all()
    assert (row.topic, len(row.value)) == ("events", 2_000_000)
