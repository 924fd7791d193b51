"""Tests that each reader of a user's file returns its exact text, or names it and the remedy."""

import asyncio
import io
import re
from argparse import Namespace
from pathlib import Path

import pytest
from harness.security.certificates import Identity

from minikafka.cli.commands.registry.command import _passwords, _tls
from minikafka.cli.commands.schemas.schema_files import read_schema
from minikafka.cli.commands.users.command import _password
from minikafka.cli.connecting.client_security import security_arguments
from minikafka.cli.exits import ToolError, UsageError
from minikafka.cli.notation import partition_files
from minikafka.server.node.configuration import load
from minikafka.server.node.configuration_files import read_properties
from minikafka.server.node.container import LocalFiles
from minikafka.server.security.errors import SecurityConfigError
from minikafka.server.security.sasl.configuration import JaasFile
from minikafka.server.security.tls.stores import read_store_file
from minikafka.text.text_file import TextFileError
from minikafka_client import ConfigError, load_config
from minikafka_client.security.settings import tls_context

SECRET = "sécret€"
REFUSALS = (UsageError, ToolError, TextFileError, SecurityConfigError, ConfigError)


def password_on_stdin(file: Path) -> str:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(file.read_bytes()), "utf-8"))
        return _password(Namespace(password_file=None))


def token(file: Path) -> str:
    arguments = security_arguments({"sasl.oauthbearer.token.endpoint.url": file.as_uri()})
    return asyncio.run(arguments["sasl_token_provider"]()).strip()


def jaas_password(file: Path) -> str:
    jaas = JaasFile({"java.security.auth.login.config": str(file)})
    return jaas.section("KafkaServer")[0].options["password"]


def provided(file: Path) -> str:
    provider = "org.apache.kafka.common.config.provider.DirectoryConfigProvider"
    values = {
        "config.providers": "d",
        "config.providers.d.class": provider,
        "ssl.key.password": f"${{d:{file.parent}:{file.name}}}",
    }
    return load(values, [], {}).values["ssl.key.password"].strip()


#: Each reader has a template for its file, and a function that returns the secret in that file.
READERS = {
    "password": ("%s", lambda file: _password(Namespace(password_file=str(file)))),
    "stdin": ("%s", password_on_stdin),
    "registry users": ("ann:%s", lambda file: _passwords(str(file))["ann"]),
    "token": ("%s", token),
    "schema": ("%s", lambda file: read_schema(Namespace(file=str(file), type="avro"))[0].strip()),
    "offsets": ("%s", lambda file: partition_files._read(str(file), str.strip)),
    "provider": ("%s", provided),
    "image secret": ("%s", lambda file: LocalFiles().read(str(file)).strip()),
    "jaas": (
        'KafkaServer { Module required password="%s"; };',
        jaas_password,
    ),
}


@pytest.fixture
def file(tmp_path: Path) -> Path:
    return tmp_path / "saved"


@pytest.mark.parametrize("reader", READERS)
@pytest.mark.parametrize(
    ("mark", "encoding"),
    [("", "utf-8"), ("\ufeff", "utf-8"), ("\ufeff", "utf-16-le"), ("\ufeff", "utf-16-be")],
)
def test_a_file_is_read_as_it_was_written(file, reader, mark, encoding):
    template, read = READERS[reader]
    file.write_bytes(f"{mark}{template % SECRET}\r\n".encode(encoding))
    assert read(file) == SECRET


@pytest.mark.parametrize("reader", READERS)
@pytest.mark.parametrize(
    ("secret", "encoding"),
    [
        (SECRET, "cp1252"),
        ("пароль", "cp1251"),
        ("пароль", "utf-16-le"),
        (SECRET, "utf-16-be"),
        (SECRET, "utf-32"),
        ("secret\0", "utf-8"),
        ("secret\0", "utf-16"),
        ("\0" * 32, "utf-8"),
    ],
)
def test_any_other_file_is_refused_with_its_name_and_the_remedy(file, reader, secret, encoding):
    template, read = READERS[reader]
    file.write_bytes(f"{template % secret}\r\n".encode(encoding))
    name = "stdin" if reader == "stdin" else re.escape(file.name)
    with pytest.raises(REFUSALS, match=f"{name}: .*save it as UTF-8") as raised:
        read(file)
    assert "cret" not in str(raised.value)


@pytest.mark.parametrize("encoding", ["latin-1", "utf-8", "utf-8-sig", "utf-16"])
def test_a_properties_file_may_also_be_in_kafkas_encoding(file, encoding):
    file.write_bytes((text := "# Größe\r\nclient.id=Zürich\r\n").encode(encoding))
    assert load_config(file) == read_properties(str(file)) == {"client.id": "Zürich"}
    assert LocalFiles().read(str(file), is_properties=True) == text


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_nodes_pem_store(file, encoding):
    file.write_text("-----BEGIN CERTIFICATE-----", encoding)
    assert read_store_file(str(file)) == b"-----BEGIN CERTIFICATE-----"


@pytest.mark.parametrize("comment", ["", "# Größe\n"])
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "latin-1"])
def test_pem_files_of_clients_and_the_registry(file, encoding, comment):
    root = Identity("CN=root", is_authority=True)
    file.write_text(comment + root.chain_pem + root.key_pem(), encoding, newline="\r\n")
    context = tls_context({"ssl_cafile": file, "ssl_certfile": file})
    assert context.get_ca_certs(binary_form=True) == [root.der]
    assert _tls(str(file), None) is not None
    (key := file.with_name("key")).write_text(root.key_pem("secret"), encoding)
    tls_context({"ssl_certfile": file, "ssl_keyfile": key, "ssl_password": "secret"})
    with pytest.raises(ConfigError, match="ssl_password is wrong"):
        tls_context({"ssl_certfile": file, "ssl_keyfile": key})


@pytest.mark.parametrize(
    "read",
    [
        lambda file: tls_context({"ssl_cafile": file}),
        lambda file: tls_context({"ssl_certfile": file}),
        lambda file: _tls(str(file), None),
        lambda file: security_arguments({"ssl.truststore.location": str(file)}),
    ],
)
def test_a_pem_file_that_cannot_be_read_is_refused_with_its_name_and_the_remedy(file, read):
    root = Identity("CN=root", is_authority=True)
    file.write_text(root.chain_pem + root.key_pem(), "utf-16-le")
    with pytest.raises(REFUSALS, match=f"{file.name}.*save it as UTF-8"):
        read(file)
