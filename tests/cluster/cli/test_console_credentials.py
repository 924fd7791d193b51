"""`minikafka console` does not lend credentials to the machine's other users."""

import os
import subprocess
import sys
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path
from urllib.parse import urlsplit

import pytest
from harness.brokers.broker import free_port


@pytest.mark.parametrize("source", ["variable", "option", "registry", "registry in a file"])
def test_credentials_need_a_token(tmp_path: Path, source: str) -> None:
    file = tmp_path / "admin.properties"
    file.write_text(
        f"bootstrap.servers=127.0.0.1:{free_port()}\nsecurity.protocol=SASL_PLAINTEXT\n"
        "sasl.mechanism=PLAIN\nsasl.username=admin\nsasl.password=secret"
    )
    broker, registry = f"127.0.0.1:{free_port()}", f"http://admin:secret@127.0.0.1:{free_port()}"
    (tmp_path / "registry.properties").write_text(f"schema.registry.url={registry}")
    command = [sys.executable, "-m", "minikafka", "console", "--port", "0"]
    words, variables = {
        "variable": ([], {"MINIKAFKA_COMMAND_CONFIG": str(file)}),
        "option": (["-F", str(file)], {}),
        "registry": (["-b", broker], {"MINIKAFKA_SCHEMA_REGISTRY": registry}),
        "registry in a file": (["-b", broker, "-F", str(tmp_path / "registry.properties")], {}),
    }[source]
    with subprocess.Popen(
        [*command, *words], env=os.environ | variables, stdout=subprocess.PIPE, text=True
    ) as process:
        try:
            url = urlsplit(process.stdout.readline().split()[-1])
            token = url.fragment.partition("token=")[2]
            for headers, status in (({}, 401), ({"X-Console-Token": token}, 200)):
                with closing(HTTPConnection(url.netloc)) as connection:
                    connection.request("GET", "/api/about", headers=headers)
                    assert connection.getresponse().status == status
        finally:
            process.kill()
