"""Translating the variables of Kafka's container images into settings."""

import errno

import pytest

from minikafka.server.settings.broker import BrokerSettings
from minikafka.server.settings.declare import SettingError
from minikafka.server.settings.environment import has_variables
from minikafka.server.settings.environment.translation import Sources, translate
from minikafka.server.settings.jaas import read_entry
from minikafka.server.settings.keys.sasl import system_properties
from minikafka.server.settings.mounts import MOUNT_TABLE
from minikafka.server.settings.properties import parse_properties
from minikafka.text.properties import format_properties

IMAGE = {"MINIKAFKA_IMAGE": "1"}
ZOOKEEPER = {"KAFKA_ZOOKEEPER_CONNECT": "zookeeper:2181"}
SASL = {
    "KAFKA_CFG_LISTENERS": "CLIENT://:9092",
    "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP": "CLIENT:SASL_PLAINTEXT",
    "KAFKA_CFG_INTER_BROKER_LISTENER_NAME": "CLIENT",
}
TLS = SASL | {"KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP": "CLIENT:SSL"}
CERTS = "/bitnami/kafka/config/certs"
PLAIN_JAAS = "listener.name.client.plain.sasl.jaas.config"
THREE = "1@a:9093,2@b:9093,3@c:9093"
READ_ONLY = "read-only"


class Files(dict):
    """Maps a path to its content or to `READ_ONLY`, and `PATH ->` to the target of a link."""

    def exists(self, path):
        return path in self

    def read(self, path, *, is_properties=False):
        assert is_properties == path.endswith(".properties"), "only these may be in Latin-1"
        if path not in self:
            raise OSError(errno.ENOENT, "No such file or directory")
        return self[path]

    def is_writable(self, directory):
        return self.get(directory) != READ_ONLY

    def real_path(self, path):
        return self.get(f"{path} ->", path)

    def mount_table(self):
        return self.get(MOUNT_TABLE, "")


def translated(variables, files=(), file=None, defaults=(), **overrides):
    return translate(variables, Sources(file, overrides, dict(defaults), {}, {}), Files(files))


def ports(variables):
    settings = BrokerSettings.parse(translated(variables).values)
    return {each.name: each.port for each in settings.broker_listeners()}


def plain_users(found):
    options = read_entry(found.values[PLAIN_JAAS]).options
    return {key[5:]: text for key, text in options.items() if key.startswith("user_")}


def test_an_ordinary_environment_needs_no_translation():
    assert not has_variables(["HOME", "PATH", "MINIKAFKA_BOOTSTRAP_SERVER"])


def test_only_the_variable_of_the_advertised_listeners_may_end_with_a_comma():
    listeners = "PLAINTEXT://localhost:9092"
    variables = {"KAFKA_ADVERTISED_LISTENERS": f"{listeners},"}
    # Confluent's start script writes the settings into a file, and keeps the variables.
    for file in (None, translated(variables).values):
        found = translated(variables, file=file)
        assert (found.values["advertised.listeners"], found.ignored) == (listeners, [])
    for variables, file in (
        ({"KAFKA_ADVERTISED_LISTENERS": f"{listeners},,"}, None),
        ({"KAFKA_ADVERTISED_LISTENERS": ","}, None),
        ({"KAFKA_LISTENERS": f"{listeners},"}, None),
        (IMAGE, {"advertised.listeners": f"{listeners},"}),
    ):
        with pytest.raises(SettingError, match="Unable to parse"):
            BrokerSettings.parse(translated(variables, file=file).values)


def test_sources_take_precedence_in_order_and_the_losers_are_named():
    variables = {
        "KAFKA_CFG_NUM_PARTITIONS": "1",
        "KAFKA_NUM_PARTITIONS": "2",
        "KAFKA_CFG_LOG_DIRS": "/long",
        "KAFKA_BROKER_RACK": "short",
        "KAFKA_CFG_NODE_ID": "7",
        "KAFKA_LISTENERS": "PLAINTEXT://:1",
    }
    file = {"log.dirs": "/file", "broker.rack": "file"}
    found = translated(variables, file=file, listeners="PLAINTEXT://:2")
    assert found.values == {
        "num.partitions": "2",
        "log.dirs": "/file",
        "broker.rack": "short",
        "node.id": "7",
        "listeners": "PLAINTEXT://:2",
    }
    assert found.ignored == ["KAFKA_CFG_LOG_DIRS", "KAFKA_CFG_NUM_PARTITIONS", "KAFKA_LISTENERS"]


def test_stray_variables_change_neither_the_port_option_nor_the_directory_of_a_file():
    stray = {
        "KAFKA_CFG_LISTENERS": "PLAINTEXT://:1",
        "KAFKA_CFG_LOG_DIRS": "/stray",
        "KAFKA_BROKER_USER": "app",
    }
    found = translated(stray, file={"log.dir": "/own"}, defaults={"listeners": "PLAINTEXT://:2"})
    settings = BrokerSettings.parse(found.values)
    assert (settings.log_dirs, settings.listeners[0].port) == (("/own",), 2)
    assert found.ignored == sorted(stray)
    translated({"KAFKA_BROKER_USER": "app"}, defaults={"listeners": "PLAINTEXT://:2"})


def test_variables_keep_their_effect_beside_the_file_that_was_written_from_them():
    variables = IMAGE | {"KAFKA_CREATE_TOPICS": "a:1:1", "KAFKA_LOG4J_ROOT_LOGLEVEL": "WARN"}
    again = translated(variables, file=translated(variables).values)
    assert (again.ignored, again.keeps_startup_lines) == ([], True)
    other = translated(variables, file={"minikafka.create.topics": "b"})
    assert other.ignored == ["KAFKA_CREATE_TOPICS"]


def test_empty_variables_count_as_unset():
    found = translated({"KAFKA_ADVERTISED_LISTENERS": "", "KAFKA_ZOOKEEPER_CONNECT": ""})
    assert (found.values, found.replaces_zookeeper) == ({}, False)


def test_every_variable_without_effect_is_named():
    ignored = [
        "CONFLUENT_METRICS_ENABLE",
        "KAFKA_CFG_NO_SUCH_THING",
        "KAFKA_HEAP_OPTS",
        "KAFKA_INTER_BROKER_PROTOCOL_VERSION",
        "KAFKA_JMX_PORT",
        "KAFKA_NODE_ID_COMMAND",
        "KAFKA_NUM_IO_THREADS",
        "KAFKA_PORT",
    ]
    options = "-javaagent:a.jar -Djava.security.auth.login.config=/jaas"
    used = {"KAFKA_NODE_ID": "1", "CLUSTER_ID": "a", "HOME": "/", "KAFKA_NUM_PARTITION": "4"}
    found = translated(dict.fromkeys(ignored, "1") | used | {"KAFKA_OPTS": options})
    assert found.ignored == sorted([*ignored, "KAFKA_OPTS (except for its security options)"])
    assert found.misspelt == [("KAFKA_NUM_PARTITION", "num.partitions")]


def test_only_the_image_moves_the_default_listener_to_the_advertised_port():
    variables = {"KAFKA_ADVERTISED_LISTENERS": "PLAINTEXT://localhost:29092"}
    assert ports(variables) == {"PLAINTEXT": 9092}
    assert ports(variables | IMAGE) == {"PLAINTEXT": 29092}
    assert ports(variables | IMAGE | {"ALLOW_PLAINTEXT_LISTENER": "yes"}) == {"PLAINTEXT": 9092}


def test_controller_on_the_default_listener_keeps_its_port():
    variables = {
        "KAFKA_PROCESS_ROLES": "controller",
        "KAFKA_CONTROLLER_LISTENER_NAMES": "PLAINTEXT",
        "KAFKA_ADVERTISED_LISTENERS": "PLAINTEXT://a:19093",
    }
    assert "listeners" not in translated(variables).values


def test_derived_listeners_include_the_controller_and_keep_their_security():
    variables = {
        "KAFKA_ADVERTISED_LISTENERS": "SASL_PLAINTEXT://kafka:1",
        "KAFKA_PROCESS_ROLES": "broker,controller",
        "KAFKA_NODE_ID": "2",
        "KAFKA_CONTROLLER_QUORUM_VOTERS": "1@a:2,2@b:3",
    }
    assert translated(variables).values["listeners"] == "SASL_PLAINTEXT://:1,CONTROLLER://:3"


def test_host_name_is_advertised_and_the_port_of_a_kubernetes_service_is_ignored():
    variables = IMAGE | {"KAFKA_ADVERTISED_HOST_NAME": "kafka", "KAFKA_PORT": "tcp://10.0.0.1:1"}
    assert translated(variables).values["advertised.listeners"] == "PLAINTEXT://kafka:9092"
    assert ports(variables | {"KAFKA_PORT": "9000"}) == {"PLAINTEXT": 9000}
    assert translated(IMAGE).values["advertised.listeners"] == "PLAINTEXT://localhost:9092"


@pytest.mark.parametrize(
    ("variables", "formatted", "expected"),
    [
        (IMAGE, None, "/var/lib/kafka/data"),
        (IMAGE | {"KAFKA_CFG_NODE_ID": "1"}, None, "/var/lib/kafka/data"),
        (IMAGE | {"KAFKA_ENABLE_KRAFT": "yes"}, "/var/lib/kafka/data", "/var/lib/kafka/data"),
        (IMAGE, "/tmp/kraft-combined-logs", "/tmp/kraft-combined-logs"),
        (IMAGE | {"KAFKA_CFG_LOG_DIRS": "/own"}, "/var/lib/kafka/data", "/own"),
        ({"KAFKA_CFG_NODE_ID": "1"}, "/bitnami/kafka/data", None),
    ],
)
def test_data_directory(variables, formatted, expected):
    found = translated(variables, {f"{formatted}/meta.properties": ""})
    assert found.values.get("log.dirs") == expected


@pytest.mark.parametrize(
    ("roles", "voters", "more", "expected"),
    [
        ("broker,controller", THREE, {}, 3),
        ("broker,controller", "1@a:9093", {}, 1),
        ("broker", THREE, {}, 3),
        ("broker", THREE, {"KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR": "1"}, 1),
        ("broker", "1@a:9093", IMAGE, 3),
        ("broker", "1@a:9093", {"KAFKA_DEFAULT_REPLICATION_FACTOR": "2"}, 2),
        ("broker", "1@a:9093", {}, 1),
    ],
)
def test_expected_number_of_brokers(roles, voters, more, expected):
    variables = {"KAFKA_PROCESS_ROLES": roles, "KAFKA_CONTROLLER_QUORUM_VOTERS": voters}
    assert translated(variables | more).broker_count == expected


@pytest.mark.parametrize(("file", "is_warned"), [(None, True), ({"node.id": "2"}, False)])
def test_warning_about_one_replica_is_only_for_a_broker_without_a_file(file, is_warned):
    variables = {"KAFKA_PROCESS_ROLES": "broker", "KAFKA_CONTROLLER_QUORUM_VOTERS": "1@a:9093"}
    assert ("one replica" in "".join(translated(variables, file=file).warnings)) == is_warned


def test_broker_for_zookeeper_runs_standalone_and_says_so():
    authorizer = {"KAFKA_AUTHORIZER_CLASS_NAME": "kafka.security.authorizer.AclAuthorizer"}
    found = translated(ZOOKEEPER | authorizer | {"KAFKA_BROKER_ID": "-1"})
    settings = BrokerSettings.parse(found.values)
    assert settings.node_id == 1
    assert settings.authorizer_class_name.endswith("StandardAuthorizer")
    assert "runs standalone" in found.warnings[0]


@pytest.mark.parametrize(
    "more",
    [
        {"KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR": "3"},
        {"KAFKA_CFG_DEFAULT_REPLICATION_FACTOR": "2"},
        {"KAFKA_MIN_INSYNC_REPLICAS": " 2"},
        {"KAFKA_TRANSACTION_STATE_LOG_MIN_ISR": "2"},
        {"KAFKA_CREATE_TOPICS": "a:1:1,b:1:2"},
    ],
)
def test_broker_for_zookeeper_that_expects_peers_is_refused(more):
    with pytest.raises(SettingError, match=r"KAFKA_PROCESS_ROLES.*KAFKA_CONTROLLER_QUORUM_VOTERS"):
        translated(ZOOKEEPER | more)
    assert not translated(ZOOKEEPER | more | {"KAFKA_PROCESS_ROLES": "broker"}).replaces_zookeeper


@pytest.mark.parametrize(
    ("text", "separator"),
    [
        ('"a:2:1, b:1:1:compact,"', ""),
        ("a:2:1\nb:1:1:compact\n", "$'\\n'"),
        ("a:2:1;b:1:1:compact", ";"),
    ],
)
def test_lists_of_topics(text, separator):
    found = translated({"KAFKA_CREATE_TOPICS": text, "KAFKA_CREATE_TOPICS_SEPARATOR": separator})
    topics = BrokerSettings.parse(found.values).minikafka_create_topics
    assert topics == (("a", 2, 1, ""), ("b", 1, 1, "compact"))


@pytest.mark.parametrize("text", ["a:x:1", "a:0:1", "a/b:1:1", "a:1:1:shred", ":1:1"])
def test_invalid_topic_is_named(text):
    with pytest.raises(SettingError, match=f"KAFKA_CREATE_TOPICS: {text} does not have the form"):
        translated({"KAFKA_CREATE_TOPICS": text})


def test_users_get_every_mechanism_and_no_default_user_is_added():
    users = {"KAFKA_CLIENT_USERS": "a@b,c", "KAFKA_CLIENT_PASSWORDS_FILE": "/secret"}
    found = translated(SASL | users, {"/secret": 'x"\\=,${y}\n'})
    assert plain_users(found) == {"a@b": 'x"\\=', "c": "${y}"}
    assert BrokerSettings.parse(found.values).scram_users() == plain_users(found)
    assert found.client_settings["sasl.mechanism"] == "SCRAM-SHA-512"
    assert (found.ignored, found.warnings) == ([], [])


def test_inter_broker_user_without_a_password_keeps_its_client_password():
    users = {"KAFKA_CLIENT_USERS": "app,admin", "KAFKA_CLIENT_PASSWORDS": "x,y"}
    found = translated(SASL | users | {"KAFKA_INTER_BROKER_USER": "admin"})
    assert BrokerSettings.parse(found.values).scram_users() == {"app": "x", "admin": "y"}
    assert (plain_users(found)["admin"], found.ignored) == ("y", [])


SECURED_CONTROLLER = SASL | {
    "KAFKA_CFG_LISTENERS": "CLIENT://:9092,CONTROLLER://:9093",
    "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP": "CLIENT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
}


@pytest.mark.parametrize("mechanism", ["PLAIN", "SCRAM-SHA-512"])
@pytest.mark.parametrize(
    "source", ["CLIENT_PASSWORDS", "INTER_BROKER_PASSWORD", "CONTROLLER_PASSWORD"]
)
def test_user_in_several_roles_has_its_one_password_in_all(source, mechanism):
    roles = ("KAFKA_CLIENT_USERS", "KAFKA_INTER_BROKER_USER", "KAFKA_CONTROLLER_USER")
    more = {f"KAFKA_{source}": "own", "KAFKA_CFG_SASL_MECHANISM_CONTROLLER_PROTOCOL": mechanism}
    found = translated(SECURED_CONTROLLER | dict.fromkeys(roles, "admin") | more)
    assert plain_users(found) == {"admin": "own"}
    assert "bitnami" not in "".join((*found.values.values(), *found.client_settings.values()))


def test_default_controller_user_keeps_its_client_password():
    users = {"KAFKA_CLIENT_USERS": "controller_user", "KAFKA_CLIENT_PASSWORDS": "own"}
    assert "bitnami" not in "".join(translated(SECURED_CONTROLLER | users).values.values())


@pytest.mark.parametrize(
    "elsewhere",
    [
        {"KAFKA_OPTS": "-Djava.security.auth.login.config=/jaas"},
        {"KAFKA_LISTENER_NAME_CLIENT_PLAIN_SASL_JAAS_CONFIG": 'M required user_admin="own";'},
        {},
        {"KAFKA_CLIENT_PASSWORDS": ""},
        {"KAFKA_CLIENT_PASSWORD": "own"},
        {"KAFKA_MINIKAFKA_SCRAM_USERS": "admin=own"},
        {"KAFKA_INTER_BROKER_USER": "broker", "KAFKA_INTER_BROKER_PASSWORD": "own"},
    ],
)
def test_no_user_gets_the_default_password_unasked(elsewhere):
    with pytest.raises(SettingError, match="KAFKA_CLIENT_PASSWORDS: must be set"):
        translated(SASL | {"KAFKA_CLIENT_USERS": "admin"} | elsewhere)


def test_written_settings_with_a_default_password_can_be_loaded_again():
    variables = SASL | {"KAFKA_CLIENT_USERS": "admin", "KAFKA_CLIENT_PASSWORDS": "bitnami"}
    written = translated(variables).values
    assert translated(variables, file=written).values == written


def test_refusal_names_all_missing_passwords():
    names = "KAFKA_CONTROLLER_PASSWORD and KAFKA_CLIENT_PASSWORDS"
    with pytest.raises(SettingError, match=f"{names}: must be set"):
        translated(SECURED_CONTROLLER | {"KAFKA_MINIKAFKA_EMULATE_KAFKA": "true"})


def test_default_user_is_announced():
    found = translated(SASL | {"KAFKA_CLIENT_PASSWORDS": "bitnami"})
    assert plain_users(found) == {"user": "bitnami"}
    assert "publicly known" in found.warnings[0]


def test_controller_keeps_the_default_beside_a_chosen_password_only_on_request():
    variables = SECURED_CONTROLLER | {"KAFKA_CLIENT_PASSWORDS": "own"}
    with pytest.raises(SettingError, match=r"KAFKA_CONTROLLER_PASSWORD: must be set.* to bitnami"):
        translated(variables)
    (warning,) = translated(variables | {"KAFKA_CONTROLLER_PASSWORD": "bitnami"}).warnings
    assert "controller_user" in warning


@pytest.mark.parametrize(
    ("more", "files"),
    [
        ({"KAFKA_OPTS": "-Djava.security.auth.login.config=/jaas"}, {}),
        ({"KAFKA_LISTENER_NAME_CLIENT_PLAIN_SASL_JAAS_CONFIG": "own"}, {}),
        ({}, {"/opt/bitnami/kafka/config/kafka_jaas.conf": ""}),
    ],
)
def test_own_jaas_configuration_gets_no_default_user(more, files):
    assert "bitnami" not in "".join(translated(SASL | more, files).values.values())


def test_controller_with_its_own_login_gets_no_default_user():
    variables = {
        "KAFKA_CFG_LISTENERS": "PLAINTEXT://:9092,CONTROLLER://:9093",
        "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP": "PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
        "KAFKA_CFG_SASL_MECHANISM_CONTROLLER_PROTOCOL": "SCRAM-SHA-256",
    }
    own = {"KAFKA_CFG_LISTENER_NAME_CONTROLLER_SCRAM-SHA-256_SASL_JAAS_CONFIG": "own"}
    with pytest.raises(SettingError, match="KAFKA_CONTROLLER_PASSWORD: must be set"):
        translated(variables)
    assert "bitnami" not in "".join(translated(variables | own).values.values())


def test_stray_variable_of_bitnamis_leaves_the_tls_of_other_images_alone():
    variables = {
        "KAFKA_LISTENERS": "SSL://:9092",
        "KAFKA_SSL_KEYSTORE_LOCATION": "/store",
        "ALLOW_PLAINTEXT_LISTENER": "yes",
    }
    found = translated(variables)
    assert ("ssl.client.auth" in found.values, found.missing_files) == (False, {})
    assert translated(variables, {CERTS: ""}).values["ssl.client.auth"] == "required"
    assert translated(variables | {"KAFKA_TLS_TYPE": "JKS"}).values["ssl.client.auth"] == "required"


def test_tls_requires_client_certificates_and_both_stores():
    files = {f"{CERTS}/kafka.keystore.key": "key", f"{CERTS}/kafka.keystore.pem": "chain"}
    found = translated(TLS | {"KAFKA_TLS_TYPE": "PEM"}, files)
    assert (found.values["ssl.keystore.key"], found.values["ssl.client.auth"]) == (
        "key",
        "required",
    )
    assert f"{CERTS}/kafka.truststore.pem" in found.missing_files["ssl.truststore.location"]
    found = translated(TLS | {"KAFKA_TLS_CLIENT_CLIENT_AUTH": "none"})
    assert found.values["listener.name.client.ssl.client.auth"] == "none"


@pytest.mark.parametrize(
    ("variables", "expected"),
    [
        (SASL | {"KAFKA_CLIENT_PASSWORDS_FILE": "/absent"}, "cannot read"),
        (SASL | {"KAFKA_CLIENT_USERS": "a,b", "KAFKA_CLIENT_PASSWORDS": "x"}, "has 1 passwords"),
        (TLS | {"KAFKA_TLS_TYPE": "DER"}, "JKS or PEM"),
        ({"KAFKA_CLIENT_USERS": "a"}, "anyone could connect"),
        ({"ALLOW_PLAINTEXT_LISTENER": "no", "KAFKA_LISTENERS": "PLAINTEXT://:1"}, "anyone could"),
        ({"KAFKA_CFG_LISTENER": "SASL_SSL://:9092"}, "misspelled or overridden"),
        ({"KAFKA_LISTENERS_SECURITY_PROTOCOL_MAP": "PLAINTEXT:SSL"}, "misspelled or overridden"),
        (SASL | {"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "CLIENT:PLAINTEXT"}, "overridden"),
        (
            TLS | {"KAFKA_TLS_CLIENT_AUTH": "required", "KAFKA_CFG_SSL_CLIENT_AUTH": "none"},
            "KAFKA_TLS_CLIENT_AUTH: .* overridden",
        ),
        ({"KAFKA_AUTHORISER_CLASS_NAME": "StandardAuthorizer"}, "misspelled"),
    ],
)
def test_security_that_cannot_take_effect_stops_the_node(variables, expected):
    with pytest.raises(SettingError, match=expected):
        translated(variables)


def test_mounted_files_combine_with_variables_as_in_their_images():
    variables = IMAGE | {"KAFKA_NUM_PARTITIONS": "2"}
    text = "num.partitions=3\nbroker.rack=a"
    apache = translated(variables, {"/mnt/shared/config/server.properties": text})
    assert (apache.values["num.partitions"], apache.values["broker.rack"]) == ("2", "a")
    mounted = {"/bitnami/kafka/config/server.properties": text}
    bitnami = translated(variables, mounted)
    assert (bitnami.values["num.partitions"], bitnami.ignored) == ("3", ["KAFKA_NUM_PARTITIONS"])
    assert bitnami.data_directory.needs_bitnami_link
    with pytest.raises(SettingError, match="overridden"):
        translated(IMAGE | SASL, mounted)


@pytest.mark.parametrize(("copy", "rack"), [("broker.rack=a", None), ("broker.rack=b", "b")])
def test_images_own_server_properties_applies_only_after_a_change(copy, rack):
    files = {
        "/usr/local/share/minikafka/server.properties": "broker.rack=a",
        "/opt/kafka/config/server.properties": copy,
    }
    assert translated(IMAGE, files).values.get("broker.rack") == rack


def test_written_properties_are_read_back_unchanged():
    values = {"a b:c=": " x\\y\n#ü😀", "empty": ""}
    assert parse_properties(format_properties(values)) == values


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("a \\\n   b\\\r\n\tc\n", "a bc\n"),
        ("a\\\\\\\n b", "a\\\\b"),
        *((kept, kept) for kept in ("a\\\\\n b", "a\\tb\\\\c\\ d", "ends with \\", "a\nb")),
    ],
)
def test_value_continues_after_a_backslash_at_the_end_of_a_line(text, expected):
    found = translated({"KAFKA_SSL_KEY_PASSWORD": text})
    assert (found.values["ssl.key.password"], found.ignored) == (expected, [])


def test_java_option_continues_after_a_backslash_too():
    options = {"KAFKA_OPTS": "-Da=/etc/\\\n  jaas.conf \\\n  -Db=c"}
    assert system_properties(options) == {"a": "/etc/jaas.conf", "b": "c"}


@pytest.mark.parametrize(
    "name",
    ["KAFKA_SSL_PRINCIPAL_MAPPING_RULES", "KAFKA_LISTENER_NAME_A_SSL_PRINCIPAL_MAPPING_RULES"],
)
def test_doubled_backslashes_in_mapping_rules_get_a_warning(name):
    (warning,) = translated({name: r"RULE:^CN=(\\w+)$/$1/"}).warnings
    assert warning.startswith(f"{name} contains doubled backslashes")
    assert not translated({name: "RULE:^CN=(\\w+)$/$1/,\\\n DEFAULT"}).warnings
