"""Decides which program a container runs."""

from collections.abc import Callable, Mapping, Sequence
from typing import Final

from minikafka.cli.commands.start_container.console import console_launch
from minikafka.cli.commands.start_container.registry import REGISTRY_SIGN, registry_launch
from minikafka.cli.commands.start_container.variables import Launch, Variables
from minikafka.cli.exits import UsageError

#: The variables that reveal each program. `SCHEMA_REGISTRY_URL` does not, because clients use it.
_SIGNS: Final = {
    "registry": REGISTRY_SIGN,
    "console": r"KAFKA_CLUSTERS_\d|DYNAMIC_CONFIG_ENABLED$|SPRING_CONFIG_(ADDITIONAL|LOCATION)",
    "AKHQ": r"AKHQ_CONFIGURATION$",
    "Control Center": r"CONTROL_CENTER_BOOTSTRAP_SERVERS$",
    "Kafdrop": r"KAFKA_BROKERCONNECT$",
    "Kafka Connect": r"CONNECT_BOOTSTRAP_SERVERS$",
    "ksqlDB": r"KSQL_BOOTSTRAP_SERVERS$",
    "REST Proxy": r"KAFKA_REST_BOOTSTRAP_SERVERS$",
    "ZooKeeper": r"(ZOOKEEPER_CLIENT_PORT|ZOO_MY_ID)$",
}
_PROGRAMS: Final = ("broker", "registry", "console")
#: /etc/confluent/docker/run passes this file, even as the command of Confluent's registry.
_GENERATED_FILE: Final = "/etc/kafka/kafka.properties"
_ADVICE: Final = (
    "To choose the program, set the container's command to `minikafka-start broker`, "
    "`minikafka-start registry` or `minikafka-start console`."
)


def choose(
    words: Sequence[str],
    environ: Mapping[str, str],
    configures_broker: Callable[[], bool],
    exists: Callable[[str], bool],
) -> Launch:
    """Return how to start the program that the first word names, or that the variables configure.

    A broker or a registry receives the other words. Services often share one file of variables, so
    a broker's configuration takes precedence. Raises `UsageError` if no program of this image fits.
    """
    variables = Variables(environ)
    signs = {each: names[0] for each, sign in _SIGNS.items() if (names := variables.find(sign))}
    evidence = ", ".join(f"{name} ({program})" for program, name in signs.items())
    warnings = []
    if words and words[0] in _PROGRAMS:
        program, *words = words
    elif not signs:
        program = "broker"
    elif set(words) - {_GENERATED_FILE} or configures_broker():
        program = "broker"
        warnings.append(f"starting a broker, and ignoring variables such as {evidence}. {_ADVICE}")
    elif len(signs) > 1:
        raise UsageError(f"the variables configure several programs: {evidence}. {_ADVICE}")
    else:
        (program,), words = signs, ()
    match program:
        case "broker":
            return Launch(["minikafka-broker", *words], {}, warnings)
        case "registry":
            return registry_launch(variables, words)
        case _ if words:
            raise UsageError(f"to pass options, set the command to `minikafka {program}`")
        case "console":
            return console_launch(variables, exists)
        case _:
            text = f"{signs[program]} configures {program}, which this image does not contain."
            raise UsageError(f"{text} {_ADVICE}")
