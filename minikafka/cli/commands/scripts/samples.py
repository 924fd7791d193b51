"""The sample settings that tutorials expect in the directory `config` of Kafka's distribution."""

import sys
from collections.abc import Container
from contextlib import suppress
from pathlib import Path


def _samples() -> dict[str, str]:
    """Return the text of each file, by its path in the directory."""
    server = Path(__file__).with_name("server.properties").read_text("utf-8")
    client = "bootstrap.servers=127.0.0.1:9092\n"
    return {
        "server.properties": server,
        # Tutorials for Kafka 3 format with the first of these without `--standalone`, which needs
        # static voters, and with the second with that option, which forbids them.
        "kraft/server.properties": server.replace("quorum.bootstrap.servers=", "quorum.voters=1@"),
        "kraft/reconfig-server.properties": server,
        "producer.properties": client,
        "consumer.properties": f"{client}group.id=test-consumer-group\n",
    }


def wants_samples(scripts: Path, names: Container[str]) -> bool:
    """Return whether the scripts' directory stands in for `bin` of Kafka's distribution.

    Nobody expects settings beside a directory that other programs share, such as /usr/local/bin.
    """
    return scripts.name == "bin" and (
        scripts.parent.samefile(".") or all(path.name in names for path in scripts.iterdir())
    )


def write_samples(directory: Path) -> None:
    """Write the files that do not exist. A failure is only reported, because the scripts work
    without these files, and the user may not own the parent of the scripts' directory.
    """
    written = []
    try:
        for name, text in _samples().items():
            path = directory / name
            path.parent.mkdir(parents=True, exist_ok=True)
            with suppress(FileExistsError), path.open("x", encoding="utf-8") as file:
                file.write(text)
                written.append(name)
    except OSError as error:
        sys.stderr.write(f"minikafka: the sample settings could not be written: {error}\n")
    if written:
        sys.stderr.write(f"Wrote {', '.join(written)} to {directory}.\n")
