"""The public API of the SDK and the test kit documents every parameter."""

import inspect
import re

import pytest

import minikafka.testing
import minikafka_client


def documented_callables(package):
    """Yield the name, function and documentation of each exported function and public method."""
    for name in package.__all__:
        exported = getattr(package, name)
        if inspect.isfunction(exported):
            yield name, exported, inspect.getdoc(exported)
        elif inspect.isclass(exported):
            for method_name, method in inspect.getmembers(exported, inspect.isfunction):
                if not method.__module__.startswith("minikafka"):
                    continue
                if method_name == "__init__":
                    # A constructor's parameters may be described in the docstring of a base class.
                    yield name, method, "\n".join(each.__doc__ or "" for each in exported.__mro__)
                elif not method_name.startswith("_"):
                    yield f"{name}.{method_name}", method, inspect.getdoc(method)


@pytest.mark.parametrize("package", [minikafka_client, minikafka.testing])
def test_every_parameter_is_documented(package):
    found = list(documented_callables(package))
    assert len(found) > 50
    missing = [
        f"{name}({parameter})"
        for name, function, text in found
        for parameter in inspect.signature(function).parameters
        if parameter != "self" and not re.search(rf"\b{parameter}\b", text or "")
    ]
    assert not missing, ", ".join(missing)
