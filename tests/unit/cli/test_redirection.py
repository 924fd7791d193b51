"""What the commands do if the environment names two clusters, and where credentials come from."""

from argparse import ArgumentParser, Namespace
from collections.abc import Iterator
from pathlib import Path

import pytest

from minikafka.cli.connecting.arguments import add_connection
from minikafka.cli.connecting.client_configs import (
    ADMIN,
    REGISTRY,
    configured_arguments,
    configured_settings,
)
from minikafka.cli.connecting.redirection import DESTRUCTIVE
from minikafka.cli.exits import UsageError
from minikafka.cli.main import _TOOLS, _parser, main
from minikafka.cli.terminal.help_pages import actions_of

PRODUCTION = "one.invalid:9094,127.0.0.1:1,[fd00::1]:9094"
REFUSED = """\
acls remove --topic t
cluster features --downgrade share.version=0
cluster remove-voter 1
cluster retire 1
cluster unregister-controller 1
configs alter topic t --delete segment.ms
configs alter topic t --subtract cleanup.policy=compact
configs alter topic t --append cleanup.policy=delete
configs alter topic t --set retention.ms=1
configs alter broker --set log.retention.bytes=1
groups delete g
groups delete-offsets g --topic t
groups reset-offsets g --to-earliest --execute
partitions cancel
partitions elect t --unclean
partitions reassign t --execute
quotas alter --user u --delete producer_byte_rate
topics delete t --yes
topics delete-records t --before 1
transactions abort t 0 --start-offset 1
users delete u
users set u --password-file admin.properties""".splitlines()
WARNED = """\
cluster features --upgrade share.version=1
cluster retire 1 --dry-run
configs alter topic t --set segment.ms=1
configs alter topic t --delete segment.ms --validate-only
console
consume t -g g
doctor
groups reset-offsets g --to-earliest
partitions elect t
partitions reassign t
produce t
quotas alter --user u --set producer_byte_rate=1
registry
topics create t""".splitlines()
HARMLESS = {
    "": "bench console consume doctor produce registry",
    "acls": "add list",
    "bench": "run",
    "cluster": "add-voter api-versions describe health log-dirs quorum",
    "configs": "describe list",
    "dead-letters": "list resend",
    "groups": "describe export-offsets lag list",
    "partitions": "moves",
    "quotas": "describe",
    "schemas": "check compatibility list register show",
    "topics": "alter create describe list offsets sizes",
    "transactions": "describe find-hanging list",
    "users": "list",
}


@pytest.fixture(autouse=True)
def file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    path = tmp_path / "admin.properties"
    path.write_text(f"bootstrap.servers={PRODUCTION}\nschema.registry.url=http://u:hush@a.invalid")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("MINIKAFKA_COMMAND_CONFIG", str(path))
    monkeypatch.setenv("MINIKAFKA_BOOTSTRAP_SERVER", "test.invalid:9092")
    return path


def parsed(line: str) -> Namespace:
    command, *words = line.split()
    return _parser(command).parse_args(words)


def test_every_command_that_connects_is_classified() -> None:
    def names(parser: ArgumentParser) -> Iterator[str | None]:
        yield parser.get_default("command_name")
        for action in actions_of(parser).values():
            yield from names(action)

    found = {name for tool in _TOOLS for name in names(_parser(tool))} - {None}
    harmless = {f"{tool} {a}".strip() for tool, each in HARMLESS.items() for a in each.split()}
    assert found == harmless ^ DESTRUCTIVE.keys()


@pytest.mark.parametrize("line", REFUSED)
def test_destructive_command_refuses(line: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(line.split()) == 2
    (message,) = capsys.readouterr().err.splitlines()
    assert "nothing was changed, because $MINIKAFKA_BOOTSTRAP_SERVER names test.invalid" in message


def test_command_is_recognized_if_argparse_uses_colors(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PYTHON_COLORS", "1")
    parser = ArgumentParser("minikafka topics").add_subparsers().add_parser("delete")
    add_connection(parser)
    with pytest.raises(UsageError, match="nothing was changed"):
        configured_arguments(parser.parse_args([]), ADMIN)


@pytest.mark.parametrize("line", WARNED)
def test_other_command_warns_once(line: str, capsys: pytest.CaptureFixture[str]) -> None:
    options = parsed(line)
    for _ in range(2):
        assert configured_arguments(options, ADMIN)["bootstrap"] == PRODUCTION
    (warning,) = capsys.readouterr().err.splitlines()
    assert "$MINIKAFKA_BOOTSTRAP_SERVER names test.invalid:9092" in warning


@pytest.mark.parametrize(
    ("variable", "is_other"),
    [
        ("", False),
        ("[FD00:0::1]:9094, ONE.invalid.:9094,", False),
        ("SSL://one.invalid:9094", False),
        ("localhost:1", False),
        ("one.invalid:9092", True),
        ("one.invalid:9094,two.invalid:9094", True),
        ("one.invalid", True),
        ("a:b:9094", True),
    ],
)
def test_order_and_spelling_do_not_matter(
    variable: str,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    *,
    is_other: bool,
) -> None:
    monkeypatch.setenv("MINIKAFKA_BOOTSTRAP_SERVER", variable)
    configured_arguments(parsed("topics list"), ADMIN)
    assert bool(capsys.readouterr().err) == is_other


@pytest.mark.parametrize("words", ["-F {}", "-b localhost:1", "-X bootstrap.servers=localhost:1"])
def test_an_option_settles_the_conflict(
    words: str, file: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    configured_arguments(parsed(f"topics delete t {words.format(file)}"), ADMIN)
    assert not capsys.readouterr().err


def test_the_variable_of_the_registry_follows_the_same_rule(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("MINIKAFKA_SCHEMA_REGISTRY", "http://a.invalid/")
    configured_arguments(parsed("schemas delete s"), REGISTRY)
    assert not capsys.readouterr().err
    monkeypatch.setenv("MINIKAFKA_SCHEMA_REGISTRY", "http://test.invalid")
    assert main(["schemas", "delete", "s"]) == 2
    message = capsys.readouterr().err
    assert "names http://a.invalid;" in message
    assert "hush" not in message


@pytest.mark.parametrize(
    ("variable", "is_other"),
    [
        ("http://127.0.0.1:8081", False),  # This is how `minikafka up` spells it.
        ("http://u:1@LOCALHOST:8081/", False),
        ("http://127.0.0.1:8082", True),
        ("https://127.0.0.1:8081", True),
        ("http://127.0.0.1:8081/other", True),
    ],
)
def test_the_spelling_of_a_registrys_address_does_not_matter(
    variable: str,
    is_other: bool,
    file: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    file.write_text("schema.registry.url=http://localhost:8081")
    monkeypatch.setenv("MINIKAFKA_SCHEMA_REGISTRY", variable)
    configured_arguments(parsed("schemas list"), REGISTRY)
    assert bool(capsys.readouterr().err) == is_other


LOGIN = "security.protocol=SASL_SSL sasl.mechanism=PLAIN sasl.username=u sasl.password=p"


@pytest.mark.parametrize(
    ("settings", "words", "expected"),
    [
        (LOGIN, "", True),
        (LOGIN, "-b localhost:1", True),
        (LOGIN, "-X sasl.username=v", True),
        (LOGIN, "-X sasl.username=v -X sasl.password=q", True),
        (LOGIN, "-F {}", True),
        (LOGIN, "-b other.invalid:1", False),
        ("ssl.certificate.location=c.pem ssl.key.location=k.pem", "", True),
        ("basic.auth.user.info=u:p", "", True),
        ("security.protocol=SSL ssl.ca.location=ca.pem", "", False),
    ],
)
def test_credentials_are_recognized_in_every_source(
    settings: str, words: str, file: Path, *, expected: bool
) -> None:
    file.write_text("\n".join([f"bootstrap.servers={PRODUCTION}", *settings.split()]))
    options = parsed(f"console {words.format(file)}")
    assert configured_settings(options, {**ADMIN, **REGISTRY}).has_credentials == expected
