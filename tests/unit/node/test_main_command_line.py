import pytest

from minikafka.server.node.banner import banner
from minikafka.server.node.command_line import UsageError, parse_command_line
from minikafka.server.settings.broker import BrokerSettings


def test_no_arguments() -> None:
    line = parse_command_line([])
    assert line.file is None
    assert line.overrides == []
    assert not any((line.dev, line.banner, line.version, line.help))


def test_all_options() -> None:
    words = "--override a=b=c server.properties --override=d=e --cluster-id xyz --dev --banner"
    line = parse_command_line(words.split())
    assert line.file == "server.properties"
    assert line.overrides == ["a=b=c", "d=e"]
    assert line.cluster_id == "xyz"
    assert line.dev
    assert line.banner


def test_port() -> None:
    assert parse_command_line(["--port=0"]).port == "0"


@pytest.mark.parametrize(
    ("words", "text"),
    [
        (["--nope"], "unknown option --nope"),
        (["-x"], "unknown option -x"),
        (["--dev=1"], "unknown option --dev=1"),
        (["--override"], "--override requires a value"),
        (["a", "b"], "at most one configuration file"),
        (["--port", "x"], "from 0 to 65535"),
        (["--port", "65536"], "from 0 to 65535"),
        (["--port", "1", "a"], "cannot be used with a configuration file"),
    ],
)
def test_invalid_arguments_are_rejected(words: list[str], text: str) -> None:
    with pytest.raises(UsageError, match=text):
        parse_command_line(words)


def test_banner_shows_the_addresses_in_ten_lines() -> None:
    text = banner(
        [("PLAINTEXT", "", 9092), ("OUT", "::1", 9094)],
        [("CONTROLLER", "", 9093)],
        ["./data"],
        temporary=False,
    )
    assert "localhost:9092, [::1]:9094" in text
    assert "./data" in text
    assert len(text.splitlines()) <= 10
    assert text.count("localhost:9092") == 5


def test_banner_shows_the_advertised_addresses() -> None:
    listeners = {"listeners": "PLAINTEXT://:9092", "advertised.listeners": "PLAINTEXT://kafka:1234"}
    advertised = BrokerSettings.parse(listeners).advertised
    text = banner([("PLAINTEXT", "", 9092)], [], ["./data"], temporary=False, advertised=advertised)
    assert "listens on port 9092 of all interfaces (advertised as kafka:1234);" in text
    assert "--bootstrap-server kafka:1234" in text
    assert "localhost" not in text


def test_controller_only_banner_has_no_examples() -> None:
    assert len(banner([], [], ["./data"], temporary=False).splitlines()) == 1
