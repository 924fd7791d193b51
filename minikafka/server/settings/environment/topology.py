"""Derives a node's listeners, initial topics and expected cluster size from the
environment variables of Kafka's container images.
"""

from typing import Final

from minikafka.server.settings.environment.draft import Draft, VariableError
from minikafka.server.settings.keys.authorizer import STANDARD_AUTHORIZER
from minikafka.server.settings.keys.listeners import Listener, listeners_text
from minikafka.server.settings.keys.provisioning import parse_topics
from minikafka.server.settings.presets import ALONE

_PORT_VARIABLE: Final = "KAFKA_PORT"
_TOPICS: Final = "minikafka.create.topics"
_OFFSETS_REPLICAS: Final = "offsets.topic.replication.factor"
_REPLICATION: Final = ("default.replication.factor", "min.insync.replicas", *ALONE)
_ZOOKEEPER_AUTHORIZERS: Final = (
    "kafka.security.authorizer.AclAuthorizer",
    "kafka.security.auth.SimpleAclAuthorizer",
)


def derive_listeners(draft: Draft, *, is_bitnami: bool) -> None:
    """Fill in `listeners` or `advertised.listeners` if it is unset, from the other setting or from
    legacy environment variables such as `KAFKA_ADVERTISED_HOST_NAME`.
    """
    if "advertised.listeners" not in draft.values:
        _advertise_host_name(draft, is_bitnami=is_bitnami)
        return
    if "listeners" in draft.values:
        return
    found = [each._replace(host="") for each in draft.listeners("advertised.listeners")]
    controller = draft.controller_names[0]
    names, has_role = {each.name for each in found}, "controller" in draft.words("process.roles")
    fits_default = names <= {"PLAINTEXT", controller} and (
        not has_role or controller == "PLAINTEXT"
    )
    if fits_default and (is_bitnami or not draft.in_image):
        return  # Kafka's default listener serves these addresses, usually through a mapped port.
    if has_role and controller not in names:
        found += _own_voter(draft, controller)
    draft.values["listeners"] = listeners_text(tuple(found))


def _own_voter(draft: Draft, name: str) -> list[Listener]:
    """Return a list with a controller listener on this node's port in `controller.quorum.voters`,
    or an empty list if this node is not listed there.
    """
    node_id = draft.values.get("node.id", draft.values.get("broker.id", "")).strip()
    voters = draft.words("controller.quorum.voters")
    ports = [voter.rpartition(":")[2] for voter in voters if voter.startswith(f"{node_id}@")]
    return [Listener(name, "", int(port), "") for port in ports if port.isdecimal()]


def _advertise_host_name(draft: Draft, *, is_bitnami: bool) -> None:
    """Derive the listener settings from the legacy environment variables `KAFKA_PORT`,
    `KAFKA_ADVERTISED_HOST_NAME` and `KAFKA_ADVERTISED_PORT`.
    """
    # Kubernetes sets KAFKA_PORT to a URL if there is a service named kafka.
    has_port = draft.in_image and draft.variables.get(_PORT_VARIABLE, "").isdecimal()
    is_default = "listeners" not in draft.values
    if has_port and is_default:
        draft.values["listeners"] = f"PLAINTEXT://:{draft.take(_PORT_VARIABLE)}"
    own = (
        draft.client_listeners
        if "listeners" in draft.values
        else [Listener("PLAINTEXT", "", 9092, "")]
    )
    if [each.name for each in own] != ["PLAINTEXT"]:
        return
    host = draft.take("KAFKA_ADVERTISED_HOST_NAME", "KAFKA_CFG_ADVERTISED_HOST_NAME")
    if draft.in_image and is_default and not is_bitnami and not draft.controllers:
        host = host or "localhost"  # Apache's image does this if it is started without settings.
    if host:
        port = draft.take("KAFKA_ADVERTISED_PORT", "KAFKA_CFG_ADVERTISED_PORT") or own[0].port
        draft.values["advertised.listeners"] = f"PLAINTEXT://{host}:{port}"


def derive_topics(draft: Draft) -> None:
    """Translate `KAFKA_CREATE_TOPICS`, which comes from the image wurstmeister/kafka."""
    names = ("KAFKA_CREATE_TOPICS", "KAFKA_CREATE_TOPICS_SEPARATOR")
    if not (text := draft.variables.get(names[0])):
        return
    separator = draft.variables.get(names[1]) or ","
    # The image's README writes a line break as the shell does.
    separators = "\n" if separator.lstrip("$") in ("'\n'", r"'\n'", r"\n") else separator
    # The list form of a compose file keeps quotation marks as a part of the value.
    text = text.strip().strip("\"'").translate(dict.fromkeys(map(ord, separators), " "))
    try:
        parse_topics(text)
    except ValueError as error:
        raise VariableError(names[0], str(error)) from None
    draft.derive(_TOPICS, " ".join(text.split()), *names)


def replace_zookeeper(draft: Draft) -> bool:
    """Adapt a ZooKeeper-based broker configuration so that the node runs standalone. Return whether
    the configuration was ZooKeeper-based.

    Raises `VariableError` if the configuration needs several brokers, because minikafka cannot
    discover them through ZooKeeper.
    """
    names = sorted(name for name, text in draft.variables.items() if "_ZOOKEEPER_" in name and text)
    names += [key for key in draft.values if key.startswith("zookeeper.")]
    if not names or "process.roles" in draft.values or draft.controllers:
        return False
    name = next((each for each in names if each.upper().endswith("CONNECT")), names[0])
    if reason := _reason_to_expect_peers(draft):
        raise VariableError(name, _kraft_advice(draft, reason))
    if draft.values.get("broker.id", "").strip() == "-1":  # ZooKeeper would generate the id.
        del draft.values["broker.id"]
    if draft.values.get("authorizer.class.name", "").strip() in _ZOOKEEPER_AUTHORIZERS:
        draft.values["authorizer.class.name"] = STANDARD_AUTHORIZER
    draft.warnings.append(
        f"{name} is set, but minikafka does not use ZooKeeper. This node runs standalone, as a "
        "cluster of one broker; several brokers need the KRaft settings in "
        "docs/getting-started/containers.md"
    )
    return True


def _reason_to_expect_peers(draft: Draft) -> str | None:
    for key in _REPLICATION:
        if _number(draft, key) > 1:
            return f"{key}={_number(draft, key)}"
    try:
        topics = parse_topics(draft.values.get(_TOPICS, ""))
    except ValueError:
        return None  # The setting is validated later.
    for topic in topics:
        if topic.replicas > 1:
            return f"the replication factor {topic.replicas} of the topic {topic.name}"
    return None


def _kraft_advice(draft: Draft, reason: str) -> str:
    prefix = "KAFKA_CFG_" if "KAFKA_CFG_ZOOKEEPER_CONNECT" in draft.variables else "KAFKA_"
    return (
        f"{reason} needs several brokers, but minikafka cannot find them through ZooKeeper. "
        "For a single broker, lower that value to 1. For a cluster, use KRaft: give each broker "
        f"its own {prefix}NODE_ID, set {prefix}PROCESS_ROLES=broker,controller, "
        f"{prefix}CONTROLLER_LISTENER_NAMES=CONTROLLER and "
        f"{prefix}CONTROLLER_QUORUM_VOTERS=1@HOST1:9093,2@HOST2:9093,3@HOST3:9093, add "
        f"CONTROLLER://:9093 to {prefix}LISTENERS, and add CONTROLLER:PLAINTEXT to "
        f"{prefix}LISTENER_SECURITY_PROTOCOL_MAP. "
        "See docs/getting-started/containers.md#several-brokers"
    )


def expected_brokers(draft: Draft, *, is_bitnami: bool, has_file: bool) -> int:
    """Estimate the number of brokers in the cluster, which determines the default replication
    factors unless the node was started with a properties file.

    If this node is also a controller, the voters are usually all of the brokers. For a broker-only
    node, the estimate is based on its replication settings, the number of controllers and the
    container image that its variables were written for.
    """
    if draft.words("process.roles") != ("broker",):
        return max(len(draft.controllers), 1)
    if _OFFSETS_REPLICAS in draft.values:
        return _number(draft, _OFFSETS_REPLICAS)
    if len(draft.controllers) >= 3 or (draft.in_image and not is_bitnami):
        return 3
    count = _number(draft, "default.replication.factor")
    if count == 1 and not has_file:
        draft.warnings.append(
            "the internal topics that this broker creates get one replica by default; if the "
            "cluster has several brokers, set KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR"
        )
    return count


def _number(draft: Draft, key: str) -> int:
    """Return the value of the setting `key` as a positive integer, or 1 if it is unset or invalid.

    An invalid value is reported later, when the settings are validated.
    """
    text = draft.values.get(key, "").strip()
    return max(int(text), 1) if text.isdecimal() and len(text) < 10 else 1
