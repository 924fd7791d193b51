"""Runs Prometheus with the files that `minikafka monitoring` writes, and queries it."""

import json
import subprocess
import sys
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

from harness.brokers.broker import free_port
from harness.brokers.metrics import get
from harness.waiting import wait_until


class Prometheus:
    """A client for the Prometheus at `address`, whose files are in `directory`."""

    def __init__(self, address: str, directory: Path) -> None:
        self.address = address
        self.directory = directory

    def query(self, expression: str) -> list[dict[str, Any]]:
        """Run an instant query and return its series."""
        status, text = get(self.address, f"/api/v1/query?{urlencode({'query': expression})}")
        assert status == 200, f"{expression}: {text}"
        return list(json.loads(text)["data"]["result"])

    def values(self, expression: str) -> list[float]:
        return [float(each["value"][1]) for each in self.query(expression)]

    def expect(self, expression: str, *values: float, timeout_s: float = 60) -> None:
        """Wait until the query returns exactly these values."""
        wait_until(
            lambda: sorted(self.values(expression)),
            lambda found: found == sorted(values),
            what=f"{expression} to be {values}",
            timeout_s=timeout_s,
        )
        sys.stderr.write(f"ok  {expression} = {list(values)}\n")


@contextmanager
def scraping(directory: Path, targets: Iterable[str]) -> Iterator[Prometheus]:
    """Start Prometheus with the shipped configuration, but with intervals of two seconds."""
    command = [sys.executable, "-m", "minikafka", "monitoring", str(directory), *targets]
    subprocess.run(command, check=True)
    config, address = directory / "prometheus.yml", f"127.0.0.1:{free_port()}"
    subprocess.run(["promtool", "check", "config", str(config)], check=True)
    config.write_text(config.read_text().replace("_interval: 15s", "_interval: 2s"))
    flags = [
        f"--config.file={config}",
        f"--storage.tsdb.path={directory}/data",
        f"--web.listen-address={address}",
        "--log.level=warn",
    ]
    with subprocess.Popen(["prometheus", *flags]) as process:
        try:
            wait_until(lambda: get(address, "/-/ready")[0] == 200, tolerate=ConnectionError)
            yield Prometheus(address, directory)
        finally:
            process.kill()
