"""Tests that passwords, tokens and schemas are read the same in each encoding that editors use."""

import io
from argparse import Namespace
from pathlib import Path

import pytest
from harness.security.certificates import Identity

from minikafka.cli.commands.registry.command import _passwords, _tls
from minikafka.cli.commands.schemas.schema_files import read_schema
from minikafka.cli.commands.users.command import _password
from minikafka.cli.connecting.client_security import security_arguments
from minikafka.server.security.tls.stores import read_store_file
from minikafka_client import ConfigError
from minikafka_client.security.settings import tls_context

LINE = "ann:sécret\r\n"

pytestmark = pytest.mark.parametrize(
    "encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-be", "latin-1"]
)


@pytest.fixture
def file(tmp_path: Path, encoding: str) -> Path:
    (path := tmp_path / "file").write_bytes(LINE.encode(encoding))
    return path


def test_passwords(file: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(file.read_bytes()), "utf-8"))
    for source in (str(file), None):
        assert _password(Namespace(password_file=source)) == "ann:sécret"
    assert _passwords(str(file)) == {"ann": "sécret"}


async def test_token(file: Path) -> None:
    arguments = security_arguments({"sasl.oauthbearer.token.endpoint.url": file.as_uri()})
    assert await arguments["sasl_token_provider"]() == LINE


def test_schema(file: Path) -> None:
    assert read_schema(Namespace(file=str(file), type="avro"))[0] == LINE


def test_pem_store(file: Path, encoding: str) -> None:
    file.write_text("-----BEGIN CERTIFICATE-----", encoding)
    assert read_store_file(str(file)) == b"-----BEGIN CERTIFICATE-----"


def test_pem_files_of_clients_and_the_registry(file: Path, encoding: str) -> None:
    root = Identity("CN=root", is_authority=True)
    file.write_text(LINE + root.key_pem() + root.chain_pem, encoding)
    context = tls_context({"ssl_cafile": file, "ssl_certfile": file})
    assert context.get_ca_certs(binary_form=True) == [root.der]
    assert _tls(str(file), None) is not None
    (key := file.with_name("key")).write_text(root.key_pem("secret"), encoding)
    tls_context({"ssl_certfile": file, "ssl_keyfile": key, "ssl_password": "secret"})
    with pytest.raises(ConfigError, match="ssl_password is wrong"):
        tls_context({"ssl_certfile": file, "ssl_keyfile": key})
