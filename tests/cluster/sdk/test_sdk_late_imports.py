"""The blocking clients in programs that import them lazily, even during the exit."""

from textwrap import dedent

import pytest
from cluster.sdk import test_sdk_blocking_processes as processes
from cluster.sdk.test_sdk_blocking_processes import PRELUDE, numbers

python, run_program, stage = processes.python, processes.run_program, processes.stage

WITHOUT_THE_SDK = "import atexit, sys\nbootstrap, topic = sys.argv[1:3]\n"


@pytest.mark.parametrize("first", ["", "import logging\n"], ids=["without logging", "with logging"])
@pytest.mark.parametrize("keyword", ["", "lazy "], ids=["eager", "lazy"])
def test_an_exit_handler_can_be_the_first_user_of_the_sdk(run_program, stage, first, keyword):
    program = f"""
        {keyword}from minikafka_client import blocking
        producers = []

        def post(value):
            producers.append(blocking.Producer(bootstrap, linger_ms=60_000))
            producers[-1].post(topic, value)

        atexit.register(post, b"1")
        atexit.register(post, b"2")
        assert ("minikafka_client.blocking.process" in sys.modules) != {bool(keyword)}
        assert "minikafka_client.blocking.producer" not in sys.modules
    """
    assert run_program(program, first=first, prelude=WITHOUT_THE_SDK) == ""
    assert numbers(stage) == [1, 2]


@pytest.mark.parametrize("first", ["", "import logging\n"], ids=["without logging", "with logging"])
def test_an_exit_handler_that_precedes_the_import_can_use_a_new_producer(run_program, stage, first):
    program = """
        lazy from minikafka_client.blocking import Producer
        producers = []

        def post(value):
            producers.append(Producer(bootstrap, linger_ms=60_000))
            producers[-1].post(topic, value)

        atexit.register(post, b"2")
        post(b"1")
    """
    assert run_program(program, first=first, prelude=WITHOUT_THE_SDK) == ""
    assert numbers(stage) == [1, 2]


def test_clearing_the_exit_handlers_closes_no_client(run_program, stage):
    program = """
        with Producer(bootstrap) as producer:
            atexit._clear()
            producer.send(topic, b"1")
    """
    assert run_program(program) == ""
    assert numbers(stage) == [1]


def test_a_lazily_imported_module_can_use_clients_at_its_top_level(run_program, tmp_path):
    module = """
        with Producer(bootstrap) as producer:
            producer.send(topic, b"1")
        with Consumer(bootstrap, topic, group=topic, until="end") as consumer:
            values = [each.value for each in consumer]
    """
    (tmp_path / "events.py").write_text(PRELUDE + dedent(module))
    assert run_program("lazy from events import values\nassert values == [b'1']", prelude="") == ""


def test_a_client_that_was_first_named_under_pyfakefs_works_afterwards(run_program, stage):
    program = """
        import asyncio, minikafka_client
        from pyfakefs.fake_filesystem_unittest import Patcher

        async def send():
            async with minikafka_client.Producer(bootstrap) as producer:
                await producer.send(topic, b"1")

        with Patcher():
            minikafka_client.Producer(bootstrap)
        assert "minikafka_client.producer" not in sys.modules
        asyncio.run(send())
    """
    assert run_program(program, prelude=WITHOUT_THE_SDK) == ""
    assert numbers(stage) == [1]


def test_pyfakefs_does_not_make_a_second_copy_of_a_blocking_client(run_program):
    program = """
        from pyfakefs.fake_filesystem_unittest import Patcher
        from minikafka_client import blocking

        with Patcher():
            producer = blocking.Producer(bootstrap, transactional_id=topic)
        with producer, blocking.Consumer(bootstrap, topic, group=topic) as consumer:
            producer.transaction(consumer)  # This checks the consumer's class.
    """
    assert run_program(program, prelude=WITHOUT_THE_SDK) == ""
