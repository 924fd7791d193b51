"""Mistakes in a configuration never put a secret into a message, and data is private."""

import os
import stat
from argparse import Namespace
from pathlib import Path

import pytest

from minikafka.cli.connecting.client_configs import ADMIN, configured_arguments
from minikafka.cli.exits import UsageError
from minikafka.runtime.disk.local_disk import LocalDisk
from minikafka.server.node.configuration import load, load_file
from minikafka.server.security.errors import SecurityConfigError
from minikafka.server.security.node import NodeSecurity
from minikafka.server.settings.declare import SettingError
from minikafka.server.settings.keys.sasl import JWT_VALIDATOR, require_allowed_urls
from minikafka.text.text_file import TextFileError
from minikafka_client import ConfigError
from minikafka_client.options.translation import translate
from minikafka_client.security.settings import Security, SecurityOptions

TLS = "listeners=SSL://127.0.0.1:0\ninter.broker.listener.name=SSL\n"
PEM = "-----BEGIN PRIVATE KEY-----\nMIIhush+a/b\nhush9==\n-----END PRIVATE KEY-----\n"
MISTAKES = {
    "control character": "ssl.key.password=hush\x01hush\n",
    "control character in a continued line": "sasl.jaas.config=a \\\n password=hush\x85;\n",
    "escape": "ssl.key.password=a\\uhush\n",
    "line break": "ssl.key.password=\nhush\n",
    "line break and separator": "ssl.key.password=\nhush7:x\n",
    "no separator": "ssl.key.password\uff1ahush\n",
    "deleted separator": "ssl.key.passwordhush\n",
    "swallowed line": "ssl.keystore.location=C:\\keys\\\nssl.keystore.password=hush\n",
    "one line": "request.timeout.ms=5 ssl.key.password=hush\n",
    "PEM without backslashes": f"private.key={PEM}",
    "PEM as a path": "ssl.keystore.location=" + PEM.replace("\n", "\\\n") + "\n",
    "token on its own line": "token=\neyJhush.eyJhush.hush\n",
}


@pytest.mark.parametrize("text", MISTAKES.values(), ids=MISTAKES)
def test_messages_of_a_node_do_not_quote_a_malformed_file(text: str, tmp_path: Path) -> None:
    (tmp_path / "file").write_text(TLS + text)
    said = []
    try:
        loaded = load_file(f"{tmp_path}/file", {})
        said += loaded.unknown
        NodeSecurity(loaded.settings())
    except (TextFileError, SettingError, SecurityConfigError) as error:
        said.append(str(error))
    assert said
    assert "hush" not in repr(said)


@pytest.mark.parametrize("text", MISTAKES.values(), ids=MISTAKES)
def test_messages_of_a_command_do_not_quote_a_malformed_file(text, tmp_path, capsys) -> None:
    (tmp_path / "file").write_text(text)
    options = Namespace(command_config=f"{tmp_path}/file", configs=[], bootstrap_server="")
    try:
        Security.of(configured_arguments(options, ADMIN))
    except (UsageError, ConfigError) as error:
        said = str(error)
    else:
        said = ""
    said += capsys.readouterr().err
    assert said
    assert "hush" not in said


def test_an_error_locates_the_line_instead(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("# comment\na=b\\\n c\nssl.key.password=\\uhush\n")
    with pytest.raises(TextFileError, match=r"file: line 4 \(ssl.key.password\) has an invalid"):
        load_file(f"{tmp_path}/file", {})
    assert load({"ssl.key.password": "", "hush": ""}).unknown == [
        ("[hidden, after ssl.key.password]", None)
    ]


def test_malformed_arguments_and_urls_are_not_quoted() -> None:
    options = Namespace(command_config=None, configs=["sasl.password:hush"], bootstrap_server="")
    urls = {"a": JWT_VALIDATOR, "sasl.oauthbearer.jwks.endpoint.url": "https://a:hush@b/c?d=hush"}
    for attempt in (
        lambda: configured_arguments(options, ADMIN),
        lambda: load(None, ["ssl.key.password hush"]),
        lambda: require_allowed_urls(urls, {}),
    ):
        with pytest.raises((UsageError, TextFileError, SettingError)) as raised:
            attempt()
        assert "hush" not in str(raised.value)


@pytest.mark.parametrize(
    ("name", "value", "is_checked"),
    [
        ("ssl_check_hostname", None, True),
        ("ssl_check_hostname", False, False),
        ("ssl.endpoint.identification.algorithm", None, True),
        ("ssl.endpoint.identification.algorithm", "", False),
    ],
)
def test_none_does_not_turn_the_sdks_host_name_check_off(name, value, is_checked) -> None:
    options = translate("admin", SecurityOptions.__annotations__, {name: value})
    assert Security.of({"security_protocol": "SSL", **options}).tls.check_hostname is is_checked


def test_new_data_is_private_and_existing_directories_are_unchanged(tmp_path: Path) -> None:
    disk, umask = LocalDisk(), os.umask(0)
    try:
        (tmp_path / "old").mkdir(0o755)
        for name in ("old", "new"):
            disk.mkdir(f"{tmp_path}/{name}", parents=True)
        disk.mkdir(f"{tmp_path}/old/topic-0")
        disk.replace_atomically_now(f"{tmp_path}/old/bootstrap.checkpoint", b"credentials")
    finally:
        os.umask(umask)
        disk.close()
    modes = {each.name: stat.S_IMODE(each.stat().st_mode) for each in tmp_path.rglob("*")}
    assert modes == {"old": 0o755, "new": 0o700, "topic-0": 0o750, "bootstrap.checkpoint": 0o640}
