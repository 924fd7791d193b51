"""The blocking clients in processes that fork, exit and are killed."""

import signal
import subprocess
import sys
from contextlib import ExitStack
from importlib.util import find_spec
from textwrap import dedent

import pytest
from harness.brokers.broker import free_port
from harness.sdk.blocking_clients import Stage
from harness.waiting import wait_until

PRELUDE = """
import atexit, multiprocessing, os, signal, sys, threading, time
from minikafka_client import ClientError
from minikafka_client.blocking import *
bootstrap, topic = sys.argv[1:3]
"""
posix_only = pytest.mark.skipif(sys.platform == "win32", reason="needs fork and signals")


@pytest.fixture
def stage(shared_broker):
    return Stage(shared_broker.bootstrap)


@pytest.fixture
def python(tmp_path):
    """A function that starts Python in a temporary directory."""

    def start(*words, **options):
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
        process = subprocess.Popen([sys.executable, *words], cwd=tmp_path, **pipes, **options)
        running.enter_context(process)
        running.callback(process.kill)
        return process

    with ExitStack() as running:
        yield start


@pytest.fixture
def run_program(python, stage, tmp_path):
    """A function that runs a program and returns its standard error."""

    def run(source, bootstrap=stage.bootstrap, first="", prelude=PRELUDE):
        (tmp_path / "program.py").write_text(first + prelude + dedent(source))
        process = python("-Werror", "-Wignore:This process", "program.py", bootstrap, stage.topic)
        _, errors = process.communicate(timeout=90)
        assert process.returncode == 0, errors
        # On a busy machine, connecting can take the one second after which the SDK warns.
        lines = errors.splitlines(keepends=True)
        return "".join(each for each in lines if "cannot be reached: no answer" not in each)

    return run


def numbers(stage):
    return sorted(int(record.value) for record in stage.records())


@pytest.mark.parametrize(
    "use", ["post()", "atexit.register(post)", "threading.Timer(0.2, post).start()"]
)
def test_the_exit_delivers_queued_records(run_program, stage, use):
    program = f"""
        producer = Producer(bootstrap, linger_ms=60_000)
        assert threading.active_count() == 1
        post = lambda: producer.post(topic, b"1")
        {use}
    """
    assert run_program(program, stage.bootstrap.replace("127.0.0.1", "localhost")) == ""
    assert numbers(stage) == [1]


def test_the_exit_reports_undelivered_records(run_program):
    program = "producer = Producer(bootstrap, close_timeout_ms=100); producer.post(topic, b'')"
    assert "1 record(s) for blocking-" in run_program(program, f"127.0.0.1:{free_port()}")


@posix_only
def test_a_child_uses_nothing_of_its_parent(run_program, stage):
    program = """
        producer, admin = Producer(bootstrap, linger_ms=60_000), Admin(bootstrap)
        transactional = Producer(bootstrap, transactional_id=topic)
        consumer = Consumer(bootstrap, topic, group=topic, start="earliest")
        records = iter(consumer)
        assert [next(records).offset for _ in range(2)] == [0, 1]
        producer.post(topic, b"3")
        if os.fork() == 0:
            for use in (records.__next__, consumer.commit, transactional.begin_transaction):
                try:
                    sys.exit(f"the call returned {use()}")
                except ClientError as error:
                    assert "before a fork" in str(error)
            consumer.close()
            assert admin.describe_group(topic).members
            producer.post(topic, b"4")
            sys.exit()
        assert os.wait()[1] == 0
        producer.flush()
        assert [next(records).offset for _ in range(3)] == [2, 3, 4]
    """
    stage.fill(3)
    assert run_program(program) == ""
    assert (numbers(stage), stage.committed()) == ([0, 1, 2, 3, 4], 4)


@pytest.mark.parametrize(
    "method",
    [
        pytest.param("fork", marks=posix_only),
        pytest.param("forkserver", marks=[posix_only, pytest.mark.slow]),
        pytest.param("spawn", marks=pytest.mark.slow),
    ],
)
def test_the_children_of_multiprocessing_deliver_their_records(run_program, stage, method):
    program = f"""
        producer = Producer(bootstrap, linger_ms=60_000)
        producer.post(topic, None)

        def post(number):
            producer.post(topic, b"%d" % number)

        if __name__ == "__main__":
            post(0)
            pool = multiprocessing.get_context({method!r}).Pool(2)
            pool.map(post, range(1, 200))
            pool.close()
            pool.join()
    """
    assert run_program(program) == ""
    assert numbers(stage) == list(range(200))


FORKING = """
        from minikafka_client.blocking import process
        process._PAUSE_S = 3600  # A fork or a loop that waits for this limit now hangs.
        producer = Producer(bootstrap)
        producer.send(topic, b"0")

        def fork(*_):
            os.waitpid(os.fork() or os._exit(0), 0)
"""


@posix_only
def test_a_second_fork_does_not_wait_wherever_the_threads_switch(run_program, stage):
    program = """
        def switch_threads_once(frame, event, _):
            global lines_left
            lines_left -= event == "line"
            if event == "line" and lines_left == 0:
                time.sleep(0.01)
            return switch_threads_once if "minikafka" in frame.f_code.co_filename else None

        sys.setswitchinterval(1)  # The loop is still in the first pause when the second begins.
        for line in range(1, 1000):
            lines_left = line
            os.fork() or os._exit(0)
            sys.settrace(switch_threads_once)
            os.fork() or os._exit(0)
            sys.settrace(None)
            producer.flush()
            if lines_left > 0:
                break
        assert line > 10
        producer.send(topic, b"1")
    """
    assert run_program(FORKING + program) == ""
    assert numbers(stage) == [0, 1]


@posix_only
def test_threads_that_fork_at_once_do_not_wait(run_program, stage):
    program = """
        threads = [threading.Thread(target=lambda: list(map(fork, range(10)))) for _ in range(4)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        producer.send(topic, b"1")
    """
    assert run_program(FORKING + program) == ""
    assert numbers(stage) == [0, 1]


@posix_only
def test_a_signal_handler_that_forks_during_a_fork_does_not_wait(run_program, stage):
    program = """
        signal.signal(signal.SIGUSR1, fork)
        signals.append(signal.SIGUSR1)
        fork()
        assert not signals
        producer.send(topic, b"1")
    """
    # A hook that is registered before the SDK's runs after it, while the loop is paused.
    first = "import os, signal; signals = []\n"
    first += "os.register_at_fork(before=lambda: signals and signal.raise_signal(signals.pop()))"
    assert run_program(FORKING + program, first=first) == ""
    assert numbers(stage) == [0, 1]


@pytest.mark.parametrize("first", ["", "import gevent.monkey; gevent.monkey.patch_all()"])
def test_a_default_read_is_complete_and_hides_aborted_records(run_program, first):
    program = """
        import threading
        from minikafka_client import Timeout

        with Producer(bootstrap, transactional_id=topic) as other, Producer(bootstrap) as producer:
            other.begin_transaction()
            other.send(topic, b"aborted", partition=0)
            producer.send(topic, b"behind", partition=0)
            with Consumer(bootstrap, topic, until="end", api_timeout_ms=2000) as consumer:
                try:
                    list(consumer)
                except Timeout as error:
                    failure = error
                assert "transaction" in str(failure) and consumer.lag() == 2
            with Consumer(bootstrap, topic, group=topic, until="end") as consumer:
                (ending := threading.Timer(0.5, other.abort_transaction)).start()
                assert [record.value for record in consumer] == [b"behind"]
            ending.join()
    """
    assert run_program(program, first=first) == ""


def test_a_greenlet_receives_its_error_after_another_has_taken_it(run_program):
    # The producer is older than the patch, as it is with gunicorn's --preload.
    program = """
        producer = Producer(bootstrap)
        import gevent.monkey; gevent.monkey.patch_all(ssl=False)
        def request(value):
            producer.post(topic, value)
            try:
                producer.flush()
            except ClientError as error:
                return type(error).__name__
        producer.post(topic, bytes(2 << 20))
        outcomes = [gevent.spawn(request, b"0").get(), gevent.spawn(request, b"1").get()]
        outcomes += [request(b"2"), request(b"3")]
        assert outcomes == ["RecordsLost", None] * 2, outcomes
    """
    assert "MESSAGE_TOO_LARGE" in run_program(program)


@pytest.mark.parametrize("method", ["post", "submit"])
def test_a_loss_fails_only_its_greenlet_if_that_is_flushing(run_program, method):
    # The last greenlet to reach the barrier is the first to flush.
    program = f"""
        producer = Producer(bootstrap, linger_ms=60_000, batch_bytes=8 << 20)
        import gevent.monkey; gevent.monkey.patch_all(ssl=False)
        def request(size):
            producer.{method}(topic, bytes(size))
            barrier.wait()
            try:
                producer.flush()
            except ClientError as error:
                return type(error).__name__
        barrier = threading.Barrier(3)
        requests = [gevent.spawn(request, size) for size in (1, 1, 2 << 20)]
        outcomes = [each.get() for each in requests]
        assert outcomes == [None, None, "RecordsLost"], outcomes
        producer.close()
    """
    assert "MESSAGE_TOO_LARGE" in run_program(program)


def test_an_async_hook_can_finish_when_the_exit_gives_up(run_program):
    program = """
        import asyncio
        async def save(*_):
            await asyncio.sleep(0.01)
            print("saved", file=sys.stderr)
        options = {"close_timeout_ms": 1000, "allow_auto_create_topics": False}
        producer = Producer(bootstrap, on_failure=save, **options)
        producer.post("missing", b"paid")
    """
    assert "saved" in run_program(program)


@posix_only
def test_a_forked_worker_raises_for_its_own_losses_only(run_program):
    program = """
        from minikafka_client import RecordsLost
        def fails(call):
            try:
                call()
            except RecordsLost:
                return True
            return False
        producer = Producer(bootstrap)
        producer.post(topic, bytes(2 << 20))
        producer.send(topic, b"0")
        for uses_producer in False, True:
            if os.fork() == 0:
                for value in [b"1", bytes(2 << 20), b"2"] * uses_producer:
                    producer.post(topic, value)
                    assert fails(producer.flush) == (len(value) > 1)
                os._exit(fails(producer.close))
            assert os.wait()[1] == 0
        assert fails(producer.flush)
    """
    run_program(program)


@pytest.mark.parametrize("status", [0, 3])
def test_the_exit_logs_a_loss_and_keeps_the_programs_status(python, stage, status):
    program = f"p = Producer(bootstrap); p.post(topic, bytes(2 << 20)); sys.exit({status})"
    process = python("-c", PRELUDE + program, stage.bootstrap, stage.topic)
    _, errors = process.communicate(timeout=90)
    assert process.returncode == status
    assert "MESSAGE_TOO_LARGE" in errors
    assert "Traceback" not in errors


def test_other_greenlets_run_during_a_call(run_program):
    program = """
        producer = Producer(bootstrap)
        for _ in range(300):
            gevent.spawn_later(0.2, producer.send, topic, b"")
        with Consumer(bootstrap, topic, group=topic, start="earliest", on_assigned=len) as consumer:
            assert any(record.offset == 299 for record in consumer)
    """
    assert run_program(program, first="import gevent.monkey; gevent.monkey.patch_all()") == ""


# This handler runs after the SDK's, because it is registered before `logging` is imported.
LAST_HANDLER_UNDER_GEVENT = """
import atexit; atexit.register(lambda: last())
import gevent.monkey; gevent.monkey.patch_all()
"""


def test_the_background_thread_is_outside_gevent_when_python_ends_it(run_program):
    # The crash itself is too rare to test. The stack of gevent's hub lacks the thread's own frames.
    program = """
        import traceback
        from minikafka_client.blocking import process
        process._PAUSE_S = 3600

        def last():
            without_gevent("time", "sleep")(0.05)
            frames = traceback.extract_stack(sys._current_frames()[background])
            assert "run_forever" in [each.name for each in frames], frames

        Producer(bootstrap).send(topic, b"")
        without_gevent = gevent.monkey.get_original
        (background,) = sys._current_frames().keys() - {without_gevent("_thread", "get_ident")()}
    """
    assert run_program(program, first=LAST_HANDLER_UNDER_GEVENT) == ""


def test_a_greenlet_can_send_after_the_exit_has_paused_the_background_thread(run_program):
    program = """
        from minikafka_client.blocking import process
        process._PAUSE_S = 3600

        def last():
            with gevent.Timeout(20):
                assert gevent.spawn(Producer(bootstrap).send, topic, b"").get().offset == 1
            os._exit(0)

        Producer(bootstrap).send(topic, b"")
        sys.exit(1)
    """
    assert run_program(program, first=LAST_HANDLER_UNDER_GEVENT) == ""


def test_a_greenlet_writes_only_to_the_transaction_of_its_handle(run_program, stage):
    program = """
        def send_late(handle):
            has_begun.wait()
            try:
                handle.send(topic, b"1")
            except ClientError as error:
                return type(error).__name__

        has_begun = threading.Event()
        with Producer(bootstrap, transactional_id=topic) as producer:
            try:
                with producer.transaction() as first:
                    leftover = gevent.spawn(send_late, first)
                    gevent.spawn(first.send, topic, b"0").get()
                    raise KeyError
            except KeyError:
                pass
            with producer.transaction() as second:
                has_begun.set()
                assert leftover.get() == "TransactionAborted"
                gevent.spawn(second.send_many, topic, [b"2"]).get()
                gevent.spawn(second.post, topic, b"3").get()
    """
    assert run_program(program, first="import gevent.monkey; gevent.monkey.patch_all()") == ""
    assert numbers(stage) == [2, 3]


@posix_only
@pytest.mark.slow
def test_no_record_is_lost_when_members_die_raise_and_join(python, shared_broker, tmp_path):
    program = """
        options = dict(auto_commit_ms=10, session_timeout_ms=6000, heartbeat_interval_ms=100)
        options |= dict(start="earliest", on_revoked=len)
        consumer = Consumer(bootstrap, topic, group=topic, **options)
        with open("handled", "ab", buffering=0) as handled:
            for count, record in enumerate(consumer):
                time.sleep(0.2 if count == 150 else 0.005)
                if count == 150:
                    exec(sys.argv[3])
                handled.write(b"%d-%d " % (record.partition, record.offset))
    """
    stage, handled = Stage(shared_broker.bootstrap, partitions=4), tmp_path / "handled"
    handled.touch()
    for partition in range(4):
        stage.fill(500, partition=partition)

    def member(fate):
        return python("-c", PRELUDE + dedent(program), stage.bootstrap, stage.topic, fate)

    doomed = [member("os.kill(os.getpid(), signal.SIGKILL)"), member("1 / 0")]
    assert [each.wait(60) for each in doomed] == [-signal.SIGKILL, 1]
    member("pass")
    wait_until(lambda: len(handled.read_text().split()) > 400)
    member("pass")
    wait_until(lambda: len(set(handled.read_text().split())) == 2000)
    assert len(handled.read_text().split()) < 2200


@posix_only
def test_a_fork_that_skips_the_hooks_is_detected(run_program, stage):
    program = """
        import ctypes
        sys.setswitchinterval(100)  # Such a child hangs if another thread has asked for the GIL.
        producer, admin = Producer(bootstrap, linger_ms=60_000), Admin(bootstrap)
        admin.list_topics()
        pending = producer.submit(topic, b"0")
        producer._driver.process.pause()
        if ctypes.PyDLL(None).fork() == 0:
            signal.alarm(60)
            producer.post(topic, b"1")
            assert topic in admin.list_topics()
            try:
                pending.result()
            except ClientError as error:
                sys.exit("before a fork" not in str(error))
        producer._driver.process.resume()
        assert os.wait()[1] == 0
    """
    assert run_program(program) == ""
    assert numbers(stage) == [0, 1]


def test_a_logging_handler_delivers_every_line(run_program, stage):
    program = """
        def partition(*_):
            if once:  # The main thread holds the handler's lock and waits for this thread.
                logging.info(once.pop())
            return 0

        class ToKafka(logging.Handler):
            def emit(self, record):
                producer.post(topic, record.msg.encode() if record.name == "root" else None)
                if record.msg == "0":
                    self.flush()
                elif record.msg == "1":
                    postponed.set()

            def flush(self):
                producer.flush()

            def close(self):
                producer.post(topic, b"4")

        once, postponed = ["1"], threading.Event()
        producer = Producer(bootstrap, linger_ms=60_000, partitioner=partition)
        target = ToKafka()
        logging.basicConfig(level="DEBUG", handlers=[target])
        logging.debug("0")
        postponed.wait()
        logging.root.handlers = [logging.handlers.MemoryHandler(100, target=target)]
        logging.info("2")
    """
    first = "import atexit, logging.handlers; atexit.register(logging.info, '3')"
    assert run_program(program, first=first) == ""
    assert numbers(stage) == [0, 1, 2, 3, 4]


def test_a_logging_handler_that_outlives_dictconfig_may_wait(run_program, stage):
    program = """
        def partition(*_):
            logging.warning("The main thread holds the handler's lock and waits for this thread.")
            return 0

        class ToKafka(logging.Handler):
            def emit(self, record):
                if record.msg == "0":
                    producer.send(topic, b"0")

        producer = Producer(bootstrap, partitioner=partition)
        logging.root.addHandler(ToKafka())
        logging.config.dictConfig({"version": 1})  # Django and uvicorn call this function.
        logging.warning("0")
    """
    assert run_program(program, first="import logging.config") == ""
    assert numbers(stage) == [0]


def test_the_loop_may_already_wait_for_a_handler_at_its_first_call(run_program, stage):
    program = """
        def partition(*_):
            if not contended.is_set():
                locked.wait()
                logging.warning("1")
            return 0

        class ToKafka(logging.Handler):
            def filter(self, record):
                result = super().filter(record)
                if record.msg == "1":
                    contended.set()
                return result

            def emit(self, record):
                if record.msg == "2":
                    locked.set()
                    contended.wait()
                    producer.flush()
                producer.post(topic, record.msg.encode())

        locked, contended = threading.Event(), threading.Event()
        producer = Producer(bootstrap, partitioner=partition)
        logging.root.addHandler(ToKafka())
        producer.post(topic, b"0")
        logging.warning("2")
    """
    assert run_program(program, first="import logging") == ""
    assert numbers(stage) == [0, 1, 2]


@pytest.mark.skipif(not find_spec("eventlet"), reason="needs eventlet")
def test_eventlet_is_refused(run_program):
    program = """
        for use in (Admin(bootstrap).list_topics, lambda: Producer(bootstrap).post(topic, b"")):
            try:
                use()
            except ClientError as error:
                print(repr(error), file=sys.stderr)
    """
    first = "import warnings; warnings.simplefilter('ignore')\n"
    errors = run_program(program, first=first + "import eventlet; eventlet.monkey_patch()")
    assert errors.count("ConfigError('the blocking clients do not support eventlet") == 2


def test_the_exit_waits_for_on_undelivered(run_program):
    program = """
        def store(record):
            time.sleep(0.01)
            os.write(2, record.value)

        producer = Producer(bootstrap, close_timeout_ms=500, on_undelivered=store)
        for number in range(5):
            producer.post(topic, b"<%d>" % number)
    """
    first = "import logging; logging.disable()"
    assert run_program(program, f"127.0.0.1:{free_port()}", first) == "<0><1><2><3><4>"


@posix_only
@pytest.mark.slow
@pytest.mark.parametrize(
    ("protocol", "fate"), [("classic", "kill"), ("classic", "terminate"), ("consumer", "terminate")]
)
def test_workers_that_poll_repeat_records_only_after_a_kill(
    python, shared_broker, tmp_path, protocol, fate
):
    """This test also passes against Apache Kafka (MINIKAFKA_INTEROP_TARGET=kafka)."""
    program = """
        protocol, size = sys.argv[3:]
        options = dict(auto_commit_ms=10, start="earliest", group_protocol=protocol)
        if protocol == "classic":
            options |= dict(session_timeout_ms=6000, heartbeat_interval_ms=100)
        consumer = Consumer(bootstrap, topic, group=topic, **options)
        signal.signal(signal.SIGTERM, lambda *_: consumer.stop())
        with consumer, open("handled", "ab", buffering=0) as handled:
            while records := consumer.poll(max_records=int(size)):
                print(flush=True)
                time.sleep(0 if os.path.exists("hurry") else 0.01 * len(records))
                handled.write(b"".join(b"%d-%d " % record[1:3] for record in records))
    """
    stage, handled = Stage(shared_broker.bootstrap, partitions=4), tmp_path / "handled"
    for partition, batch_size in enumerate((30, 70, 400, 3000)):
        stage.fill(3000, batch_size, partition)
    workers = []
    for size in ("150", "8", "1"):
        words = stage.bootstrap, stage.topic, protocol, size
        workers.append(python("-c", PRELUDE + dedent(program), *words))
        assert workers[-1].stdout.readline() == "\n"
    for worker in workers[:2]:
        getattr(worker, fate)()
    (tmp_path / "hurry").touch()
    wait_until(lambda: len(set(handled.read_text().split())) == 12_000)
    assert len(handled.read_text().split()) <= (12_500 if fate == "kill" else 12_000)
