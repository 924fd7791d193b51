"""A Celery task whose record can fail. The worker's parent loses a record before it forks."""

import os

from application import celery, producer

TOO_LARGE = bytes(2 << 20)

producer.post("numbers", TOO_LARGE)
producer.submit("numbers", TOO_LARGE).exception()  # The posted record has failed by now too.


@celery.task(name="write")
def write(method, number, is_too_large):
    getattr(producer, method)("numbers", TOO_LARGE if is_too_large else b"%d" % number)
    producer.flush()
    return os.getpid()
