"""Tests how the commands read client properties files."""

from pathlib import Path
from typing import Any

import pytest

from minikafka.cli.commands.topics.arguments import parser
from minikafka.cli.connecting.client_configs import ADMIN, configured_arguments
from minikafka.cli.exits import UsageError
from minikafka.wording import SETTING_OF_ARGUMENT


def arguments(directory: Path, text: str, *words: str) -> dict[str, Any]:
    path = directory / "client.properties"
    path.write_text(text)
    return configured_arguments(parser().parse_args(["list", "-F", str(path), *words]), ADMIN)


def test_the_command_line_overrides_the_file(tmp_path: Path) -> None:
    text = "bootstrap.servers=a:1\nclient.id=file"
    assert arguments(tmp_path, text) == {"bootstrap": "a:1", "client_id": "file"}
    assert arguments(tmp_path, text, "-b", "b:2", "-X", "client.id=x") == {"client_id": "x"}


def test_keys_of_other_tools_are_skipped(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert arguments(tmp_path, "acks=all\nschema.registry.url=x\nkey.serializer=y") == {}
    (warning,) = capsys.readouterr().err.splitlines()
    assert warning.endswith("key.serializer is ignored")


def test_a_jaas_password_may_hold_any_character(tmp_path: Path) -> None:
    text = r"""sasl.jaas.config=a.PlainLoginModule required username=me password="a=b; \\"c'";"""
    assert arguments(tmp_path, text) == {"sasl_username": "me", "sasl_password": "a=b; \"c'"}


def test_advice_names_settings_instead_of_sdk_arguments(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match=r"ssl\.ca\.location") as raised:
        arguments(tmp_path, "ssl.truststore.password=changeit")
    assert "ssl_cafile" not in str(raised.value)


@pytest.mark.parametrize("text", ["ssl.cipher.suites=x", "sasl.login.callback.handler.class=x"])
def test_advice_does_not_ask_for_python_objects(tmp_path: Path, text: str) -> None:
    with pytest.raises(UsageError) as raised:
        arguments(tmp_path, text)
    assert "SSLContext" not in str(raised.value)
    assert "function" not in str(raised.value)


@pytest.mark.parametrize(("argument", "setting"), SETTING_OF_ARGUMENT.items())
def test_every_setting_named_in_advice_is_accepted(
    tmp_path: Path, argument: str, setting: str
) -> None:
    assert argument in arguments(tmp_path, "", "-X", f"{setting}=file:///x")


def test_an_unsupported_security_setting_is_refused_without_its_value(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match="convert the store to PEM") as raised:
        arguments(tmp_path, "ssl.keystore.password=hunter2")
    assert "hunter2" not in str(raised.value)
