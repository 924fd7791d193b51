"""Installs packages into a virtual environment: `python tests/harness/installer.py ARGUMENT...`.

The arguments are those of `pip install`, with paths that are relative to the project. pip installs
uv, and uv installs the rest, which is much faster. uv does not read pip's configuration, so this
program translates it. pip takes over if uv has no wheel for the system, if one of pip's settings
has no translation, or if uv fails.

The environment is still empty when this file runs, so it imports only the standard library.
"""

import ast
import os
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

PROJECT = Path(__file__).parents[2]
# With recorded versions, a new release of a tool cannot fail an unchanged tree.
CONSTRAINTS = "tests/constraints.txt"
_QUIETLY = ("install", "--quiet")
_INSTALL = (*_QUIETLY, "--constraint", CONSTRAINTS)
_PIP = (sys.executable, "-m", "pip", "--disable-pip-version-check")

_SECTIONS = ("global", "install", ":env:")
"""The sources of pip's settings. A later one takes precedence."""
_UV_VARIABLES = {
    "cert": "SSL_CERT_FILE",
    "find-links": "UV_FIND_LINKS",
    "index-url": "UV_DEFAULT_INDEX",
    "trusted-host": "UV_INSECURE_HOST",
}
_IRRELEVANT = {
    *("break-system-packages", "cache-dir", "default-timeout", "disable-pip-version-check"),
    *("no-cache-dir", "no-color", "no-input", "progress-bar", "quiet", "require-virtualenv"),
    *("retries", "root-user-action", "timeout", "verbose"),
    "config-file",  # pip also lists the settings in that file.
}
"""These settings of pip change neither which packages are installed nor where they come from."""


def uv_variables(pip_config: str) -> dict[str, str] | None:
    """Translate the output of `pip config list`, or return None if uv cannot follow it.

    uv must not ask PyPI on a machine whose pip uses another index. The result is for uv's
    environment, because other users can read a command line, and a URL may have a password.
    """
    entries = [line.partition("=") for line in pip_config.splitlines()]
    settings: dict[str, str] = {
        name.removeprefix(f"{section}."): ast.literal_eval(value)
        for section in _SECTIONS
        for name, _, value in entries
        if name.startswith(f"{section}.")
    }
    if settings.keys() - _UV_VARIABLES.keys() - _IRRELEVANT:
        return None
    # pip skips a directory that does not exist, whereas uv fails.
    links = settings.get("find-links", "").split()
    settings["find-links"] = ",".join(each for each in links if ":" in each or Path(each).exists())
    settings["trusted-host"] = " ".join(settings.get("trusted-host", "").split())
    return {uv: settings[pip] for pip, uv in _UV_VARIABLES.items() if settings.get(pip)}


def _succeeds(*command: str, variables: Mapping[str, str] = {}) -> bool:
    return subprocess.call(command, cwd=PROJECT, env={**os.environ, **variables}) == 0


def _install_with_uv(arguments: Sequence[str], python: str) -> bool:
    config = subprocess.run([*_PIP, "config", "list"], capture_output=True, text=True)
    if config.returncode != 0 or (variables := uv_variables(config.stdout)) is None:
        return False
    uv = Path(sys.executable).with_name("uv")
    if not (uv.exists() or _succeeds(*_PIP, *_INSTALL, "--only-binary=uv", "uv")):
        return False
    return _succeeds(str(uv), "pip", *_QUIETLY, "--python", python, *arguments, variables=variables)


def install(
    arguments: Sequence[str], python: str = sys.executable, constraints: str = CONSTRAINTS
) -> bool:
    """Install into the environment of `python`, and return whether that worked.

    pip and uv run in this process's environment, so that of `python` needs neither.
    """
    arguments = ["--constraint", constraints, *arguments]
    if _install_with_uv(arguments, python):
        return True
    sys.stderr.write("uv cannot be used here, so pip installs the packages, which takes longer.\n")
    target = () if python == sys.executable else ("--python", python)
    # Most installed modules are never imported, so compiling them all would waste time.
    return _succeeds(*_PIP, *target, *_QUIETLY, "--no-compile", *arguments)


if __name__ == "__main__":
    sys.exit(0 if install(sys.argv[1:]) else 1)
