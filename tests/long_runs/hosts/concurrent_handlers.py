"""Two handlers that run at once in one process. The record of one of them is too large."""

import threading

from application import celery, producer

from minikafka_client import RecordsLost

has_posted, has_failed = threading.Event(), threading.Event()


@celery.task(name="handle")
def handle(method):
    try:
        if method == "healthy":
            producer.post("numbers", b"1")
            has_posted.set()
            assert has_failed.wait(60)
        else:
            assert has_posted.wait(60)
            getattr(producer, method)("numbers", bytes(2 << 20))
        producer.flush()
    except RecordsLost:
        return "lost"
    finally:
        has_failed.set()
    return "stored"


def wsgi(environ, start_response):
    start_response("200 OK", [])
    return [handle.run(environ["PATH_INFO"].strip("/")).encode()]
