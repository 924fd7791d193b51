"""`minikafka console` does not lend credentials to the machine's other users in silence."""

import os
import subprocess
import sys
from http.client import HTTPConnection
from pathlib import Path
from urllib.parse import urlsplit

import pytest
from harness.brokers.broker import free_port


@pytest.mark.parametrize("is_explicit", [False, True])
def test_credentials_need_a_token_unless_they_are_explicit(
    tmp_path: Path, *, is_explicit: bool
) -> None:
    file = tmp_path / "admin.properties"
    file.write_text(
        f"bootstrap.servers=127.0.0.1:{free_port()}\nsecurity.protocol=SASL_PLAINTEXT\n"
        "sasl.mechanism=PLAIN\nsasl.username=admin\nsasl.password=secret"
    )
    command = [sys.executable, "-m", "minikafka", "console", "--port", "0"]
    with subprocess.Popen(
        [*command, "-F", str(file)] if is_explicit else command,
        env={**os.environ, "MINIKAFKA_COMMAND_CONFIG": str(file)},
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
    ) as process:
        try:
            url = urlsplit(process.stdout.readline().split()[-1])
            connection = HTTPConnection(url.netloc)
            connection.request("GET", "/api/about")
            status = connection.getresponse().status
            connection.close()
        finally:
            process.kill()
        warnings = process.stderr.read()
    assert status == (200 if is_explicit else 401)
    assert ("token=" in url.fragment) != is_explicit
    assert ("every user of this machine" in warnings) == is_explicit
