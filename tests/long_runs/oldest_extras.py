"""Tests the package and its extras with the oldest library versions that pyproject.toml allows.

    PYTHONPATH=tests python -m long_runs.oldest_extras [PYTEST ARGUMENT ...]

Run it with the oldest supported Python, because old libraries lack wheels for newer ones. The
environments are rebuilt in build/oldest-extras each time. Only the direct dependencies are old, and
the tools of the tests have their recorded versions.
"""

import os
import subprocess
import sys
import time
import tomllib
from collections.abc import Collection, Sequence
from pathlib import Path

from harness.installer import uv_variables

ROOT = Path(__file__).parents[2]
FOR_DEVELOPERS = {"all", "bench", "test"}
TOOLS = (
    *("aiokafka", "avro", "confluent-kafka", "hypothesis", "kafka-python", "lz4", "pandas"),
    *("pydantic", "pytest", "pytest-asyncio", "pytest-timeout", "python-snappy", "trustme"),
    "zstandard",
)
UNPINNED_TOOLS = ("confluent-kafka[avro,json,protobuf]", "opentelemetry-sdk>=1")
"""The first adds extras to a recorded tool, and the second must match the version of its API."""
PROTOBUF_TESTS = (
    "tests/unit/client/schema_registry/test_protobuf_messages.py",
    "tests/unit/operations/test_schema_codecs.py",
)
TESTS = (
    "tests/cluster/cli/test_cli_schemas.py",
    "tests/cluster/cli/test_registry.py",
    "tests/cluster/console/test_guards.py",
    "tests/cluster/console/test_schemas.py",
    "tests/cluster/sdk/test_sdk_observability.py",
    "tests/cluster/sdk/test_sdk_serializers.py",
    "tests/unit/client/schema_registry",
    "tests/unit/client/test_avro_references.py",
    "tests/unit/client/test_client_certificates.py",
    "tests/unit/operations/test_schema_codecs.py",
    "tests/unit/records/test_compression.py",
    "tests/unit/records/test_crc.py",
    "tests/unit/registry",
    "tests/unit/runtime/test_web_server.py",
    "tests/unit/security/test_oauth_tokens.py",
    "tests/unit/security/tls/test_revocation.py",
    "tests/unit/security/tls/test_stores.py",
)


def requirements(without: Collection[str]) -> list[str]:
    """Return what the package and its extras require, except for the extras `without`."""
    project = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]
    extras = project["optional-dependencies"]
    wanted = [each for name in extras if name not in without for each in extras[name]]
    return sorted({*project["dependencies"], *wanted})


def recorded_tools() -> list[str]:
    lines = (ROOT / "tests/constraints.txt").read_text(encoding="utf-8").splitlines()
    return [line for line in lines if line.partition("==")[0] in TOOLS]


def uv(*arguments: str | Path) -> None:
    """Run uv with the package index that pip uses."""
    command = [sys.executable, "-m", "pip", "config", "list"]
    variables = uv_variables(subprocess.check_output(command, text=True))
    if variables is None:
        sys.exit("This run needs uv, which cannot follow this machine's configuration of pip.")
    program = Path(sys.executable).with_name("uv")
    subprocess.run([program, *arguments], cwd=ROOT, env=os.environ | variables, check=True)


def passes(name: str, packages: Sequence[str], tests: Sequence[str]) -> bool:
    """Run `tests` in a new environment that has the oldest allowed versions of `packages`."""
    folder = ROOT / "build/oldest-extras" / name
    python = folder / "bin/python"
    # Some tests expect the advice for an environment that has pip.
    uv("venv", "--quiet", "--clear", "--seed", "--python", sys.executable, folder)
    uv("pip", "install", "--python", python, "--resolution=lowest-direct", *packages)
    uv("pip", "install", "--quiet", "--python", python, "--no-deps", "--editable", ".")
    return subprocess.call([python, "-m", "pytest", "-q", *tests, *sys.argv[1:]], cwd=ROOT) == 0


def main() -> int:
    began, tools = time.monotonic(), recorded_tools()
    # The compiler in the extra `registry` needs a much newer protobuf than the SDK does.
    without_compiler = requirements(FOR_DEVELOPERS | {"registry"})
    results = [
        passes("protobuf", [*without_compiler, *tools], PROTOBUF_TESTS),
        passes("all", [*requirements(FOR_DEVELOPERS), *tools, *UNPINNED_TOOLS], TESTS),
    ]
    took_s = time.monotonic() - began
    sys.stdout.write(f"{sum(results)} of {len(results)} environments passed in {took_s:.0f} s\n")
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
