"""One application with an entry point for each host. It posts the numbers that it receives.

If `TAKES_STEP` is set, it does what the table of hosts asks for. Its producer lingers for longer
than a test runs, so a record arrives only if the application or its host flushes the producer.
"""

import os
import sys
import time
from contextlib import asynccontextmanager

from celery import Celery
from fastapi import FastAPI

from minikafka_client.blocking import Producer

TAKES_STEP = bool(os.environ["TAKES_STEP"])

producer = Producer(os.environ["KAFKA_BOOTSTRAP"], linger_ms=600_000, delivery_timeout_ms=900_000)
producer.partitions("numbers")  # This starts the background thread before the host forks.


def post(number):
    producer.post("numbers", str(number).encode())


def task(number):
    post(number)
    if TAKES_STEP:
        producer.flush()


def wsgi(environ, start_response):
    handle = task if "uwsgi.version" in environ else post
    handle(environ["PATH_INFO"].strip("/"))
    start_response("200 OK", [("Content-Length", "2")])
    yield b"OK"
    if environ["QUERY_STRING"] == "busy":
        time.sleep(2)  # The shutdown begins during this request.


@asynccontextmanager
async def lifespan(app):
    yield
    if TAKES_STEP:
        producer.close()


asgi = FastAPI(lifespan=lifespan)
asgi.get("/{number}")(post)

celery = Celery(broker=os.environ["REDIS_URL"], backend=os.environ["REDIS_URL"])
celery.task(task, name="task")

if __name__ == "__main__":
    for line in sys.stdin:
        task(line.strip())
        sys.stdout.write(line)
        sys.stdout.flush()
