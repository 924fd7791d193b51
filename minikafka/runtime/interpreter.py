"""Builds the command line of every Python child process."""

import os
import site
import sys

import minikafka


def python_command(*arguments: str, interpreter: str = sys.executable) -> list[str]:
    """Return the command that runs Python with `arguments`.

    The child does not search the working directory or its script's directory for modules, so a
    user's file such as `queue.py` cannot replace one.
    """
    return [interpreter, "-P", *arguments]


def python_environment(*directories: os.PathLike[str]) -> dict[str, str]:
    """Return the environment in which a child imports the same minikafka as this process.

    The child also searches `directories` for modules. If minikafka is not among the interpreter's
    own packages, but in a checkout or an unpacked archive, the child searches that place too.
    """
    environment = dict(os.environ)
    root = os.path.dirname(minikafka.__path__[0])
    is_installed = root in (*site.getsitepackages(), site.getusersitepackages())
    own = [root] if root in sys.path and not is_installed else []
    if own or directories:
        paths = (*own, *map(os.fspath, directories), environment.get("PYTHONPATH"))
        environment["PYTHONPATH"] = os.pathsep.join(filter(None, paths))
    return environment
