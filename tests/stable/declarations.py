"""Derives the settings, the clients' options, the doctor's codes and the declared routes."""

import re

from harness.project_files import ROOT

from minikafka.cli.connecting import client_configs
from minikafka.doctor.for_kafka.risks import TEXTS
from minikafka.doctor.observations import Obstacle
from minikafka.registry.api import routes
from minikafka.server.settings import document
from minikafka.server.settings.topic import TopicSettings
from minikafka_client.options import aliases
from stable.record import Entry


def settings() -> set[Entry]:
    """Return the keys of the settings, their allowed words, and which can change at run time."""
    of_broker = [each for _, part in document._SECTIONS for each in part.declarations.values()]
    of_broker += [each for _, table in document._ACCEPTED for each in document.read_table(table)]
    found = set()
    for kind, declared in (
        ("broker", of_broker),
        ("topic", TopicSettings.declarations.values()),
        ("group", document.group_settings().values()),
        ("client-metrics", document.client_metrics_settings().values()),
    ):
        for each in declared:
            name = f"setting {kind} {each.key}"
            found |= {Entry(name), *(Entry(name, f"value {one}") for one in each.one_of or ())}
            if kind == "broker" and each.dynamic:
                found.add(Entry(name, "dynamic"))
            if each.required:
                found.add(Entry(f"setting {kind}", f"required {each.key}"))
        found.add(Entry(f"setting {kind}"))
    return found


def client_options() -> set[Entry]:
    """Return other clients' names that the SDK accepts, and the commands' keys for `-X`."""
    of_sdk = (aliases.RENAMED, aliases.CONVERTED, aliases.IGNORED, aliases.BUILT_IN)
    found = {Entry(f"client option sdk {name}") for table in of_sdk for name in table}
    found |= {Entry(f"client option sdk {name}") for name in aliases.OF_SHARE_CONSUMERS}
    for table in ("ADMIN", "PRODUCER", "CONSUMER", "SHARE_CONSUMER", "REGISTRY"):
        keys = getattr(client_configs, table)
        found |= {Entry(f"client option command {table.lower()} {key}") for key in keys}
    return found


def doctor_codes() -> set[Entry]:
    paths = (ROOT / "minikafka/doctor").rglob("*.py")
    source = "".join(path.read_text(encoding="utf-8") for path in paths)
    codes = set(re.findall(r'Finding\(\s*"([a-z-]+)"', source))
    codes |= {each.name.lower().replace("_", "-") for each in Obstacle}
    codes |= {f"kafka-{code}" for code in TEXTS}
    return {Entry(f"doctor code {code}") for code in codes}


def registry_routes() -> set[Entry]:
    # A client does not see the names of the placeholders.
    paths = ((each.method, re.sub(r"\{\w+\}", "*", each.path)) for each in routes.ROUTES)
    return {Entry(f"route registry {method} {path}") for method, path in paths}
