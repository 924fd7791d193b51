"""Editors, mocks and frameworks can inspect the public names of the SDK and the test kit."""

import inspect
import pickle
import subprocess
import sys
from collections.abc import Iterator
from importlib import import_module
from textwrap import dedent
from typing import Any, get_args, get_type_hints
from unittest import mock

import pydantic
import pytest
from stable.python_api import offered_names

import minikafka_client
from minikafka_client import Consumer, ConsumerRecord, Handler, HeadersLike, Producer, blocking


def public_callables() -> Iterator[tuple[str, Any]]:
    """Yield each public function and class, and the methods and properties of those classes."""
    for module, name in offered_names():
        member = getattr(import_module(module), name)
        if inspect.isfunction(member):
            yield f"{module}.{name}", member
        elif inspect.isclass(member):
            # A TypedDict or an exception without its own constructor has no signature.
            if inspect.isfunction(member.__init__) or not issubclass(member, dict | BaseException):
                yield f"{module}.{name}", member
            for attribute, found in inspect.getmembers_static(member):
                function = getattr(found, "fget", None) or getattr(found, "__func__", found)
                is_public = attribute.endswith("__") or not attribute.startswith("_")
                if is_public and inspect.isfunction(function):
                    yield f"{module}.{name}.{attribute}", function


def test_every_public_name_has_a_signature():
    found = dict(public_callables())
    assert {"minikafka_client.Producer.send", "minikafka.testing.Cluster"} <= found.keys()
    for name, member in found.items():
        assert inspect.signature(member) is not None, name


def test_the_type_hints_of_every_public_name_of_the_sdk_can_be_evaluated():
    for name, member in public_callables():
        if name.startswith("minikafka_client"):
            assert isinstance(get_type_hints(member), dict), name


@pytest.mark.parametrize("package", [minikafka_client, blocking])
def test_keys_and_values_are_bytes_by_default(package):
    for name in ("Producer", "Consumer", "ShareConsumer", "Service", "TransactionHandle"):
        client = getattr(package, name)
        assert [each.__default__ for each in client.__type_params__] == [bytes, bytes]
        assert get_args(client[str, int]) == (str, int)


def test_pydantic_validates_with_the_public_aliases():
    class Route(pydantic.BaseModel):
        handler: Handler[str, int]
        headers: HeadersLike

    assert Route(handler=print, headers={"trace": b"1"}).headers == {"trace": b"1"}
    with pytest.raises(pydantic.ValidationError):
        Route(handler=print, headers=7)
    assert get_args(ConsumerRecord[str]) == (str, bytes)


async def test_methods_that_note_their_caller_look_like_async_methods():
    for method in (Producer.flush, Producer.close, Consumer.poll):
        assert inspect.iscoroutinefunction(method)
        assert pickle.loads(pickle.dumps(method)) is method
    producer = mock.create_autospec(Producer, instance=True)
    await producer.flush()
    producer.flush.assert_awaited_once_with()


FIRST_USES = {
    "a submodule": "assert package.producer.Producer is package.Producer and package.admin.Admin",
    "dir": "assert set(package.__all__) <= set(dir(package))",
    "import *": "exec(f'from {package.__name__} import *'); assert Consumer is package.Consumer",
    "pickle": """
        import pickle
        assert pickle.loads(f"c{package.__name__}\\nAdmin\\n.".encode()) is package.Admin
    """,
    "mock.patch": """
        from unittest import mock
        with mock.patch(f"{package.__name__}.Producer", autospec=True) as patched:
            assert package.Producer is patched
            producer = package.Producer("localhost:9092")
            assert hasattr(producer, "send") and not hasattr(producer, "sent")
        assert package.Producer is package.producer.Producer
    """,
    "threads": """
        from concurrent.futures import ThreadPoolExecutor
        names = ["Producer", "Consumer", "Admin", "Service", "ShareConsumer"] * 2
        with ThreadPoolExecutor(len(names)) as threads:
            assert list(threads.map(lambda name: getattr(package, name).__name__, names)) == names
    """,
    "a forked child": """
        import os
        if hasattr(os, "fork"):
            if not os.fork():
                os._exit(package.Consumer.__name__ != "Consumer")
            assert os.wait()[1] == 0
    """,
}


@pytest.mark.parametrize("package", ["minikafka_client", "minikafka_client.blocking"])
@pytest.mark.parametrize("use", FIRST_USES)
def test_a_client_that_is_not_loaded_yet_works_like_any_other_name(package, use):
    program = f"import {package} as package\n{dedent(FIRST_USES[use])}"
    subprocess.run([sys.executable, "-Werror", "-c", program], check=True, timeout=60)
