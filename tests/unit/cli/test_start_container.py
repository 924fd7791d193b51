"""Tests which program the container image starts, and with which settings."""

import pytest
from unit.settings.test_image_translation import IMAGE, Files

from minikafka.cli.commands.registry.arguments import parser
from minikafka.cli.commands.start_container.choice import choose
from minikafka.cli.exits import UsageError
from minikafka.server.settings.environment.translation import configures_broker

STORE, CLUSTER = "SCHEMA_REGISTRY_KAFKASTORE_", "KAFKA_CLUSTERS_0_"
REGISTRY = {f"{STORE}BOOTSTRAP_SERVERS": "PLAINTEXT://a:9092, PLAINTEXT://b:9092"}
UI = {f"{CLUSTER}BOOTSTRAPSERVERS": "a:9092"}
BROKER = {"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "HOST:PLAINTEXT"}
SERVICE_LINKS = {
    f"{service}_{suffix}": value
    for service in ("KAFKA", "SCHEMA_REGISTRY", "ZOOKEEPER_CLIENT", "SERVER", "AUTH")
    for suffix, value in (
        ("PORT", "tcp://10.0.0.1:80"),
        ("SERVICE_HOST", "10.0.0.1"),
        ("PORT_80_TCP_PORT", "80"),
    )
}
OPEN = {"SCHEMA_REGISTRY_AUTHENTICATION_METHOD": "NONE"}
AVRO, SCHEMA = (f"SCHEMA_REGISTRY_{each}_COMPATIBILITY_LEVEL" for each in ("AVRO", "SCHEMA"))
STARTS_REGISTRY = "minikafka registry --host=0.0.0.0 --port=8081"
STARTS_CONSOLE = "minikafka console --host=0.0.0.0 --port=8080"


def launch(variables, words="", files=()):
    files = Files(files)
    return choose(
        words.split(), variables, lambda: configures_broker(IMAGE | variables, files), files.exists
    )


@pytest.mark.parametrize(
    ("variables", "words", "command"),
    [
        ({}, "", "minikafka-broker"),
        (
            {"SCHEMA_REGISTRY_URL": "http://registry", "SCHEMA_REGISTRY_PORT": "1"},
            "",
            "minikafka-broker",
        ),
        (REGISTRY | UI | BROKER, "", "minikafka-broker"),
        (REGISTRY | {"KAFKA_ZOOKEEPER_CONNECT": "z:2181"}, "", "minikafka-broker"),
        (UI | {"KAFKA_CFG_BROKER_ID": "1"}, "", "minikafka-broker"),
        (REGISTRY, "my.properties", "minikafka-broker my.properties"),
        (REGISTRY | {"KAFKA_HEAP_OPTS": "-Xmx1g"}, "", STARTS_REGISTRY),
        (REGISTRY, "/etc/kafka/kafka.properties", STARTS_REGISTRY),
        (REGISTRY | UI | BROKER, "registry", STARTS_REGISTRY),
        (REGISTRY | {f"{STORE}TOPIC": "s"}, "", f"{STARTS_REGISTRY} --topic=s"),
        (
            REGISTRY | {"SCHEMA_REGISTRY_LISTENERS": "http://r:8081,http://localhost:8081"},
            "",
            STARTS_REGISTRY,
        ),
        (
            REGISTRY | {"SCHEMA_REGISTRY_LISTENERS": "http://[::1]:85"},
            "",
            "minikafka registry --host=::1 --port=85",
        ),
        (UI | {"AUTH_TYPE": "DISABLED", f"{CLUSTER}READONLY": "false"}, "", STARTS_CONSOLE),
        (UI | {"JAVA_OPTS": "-Xmx1g -Djava.security.egd=file:/dev/urandom"}, "", STARTS_CONSOLE),
        (UI | {"kafka.clusters[0].readOnly": "true"}, "", f"{STARTS_CONSOLE} --read-only"),
        ({f"{CLUSTER}BOOTSTRAPSERVERS": "tcp://a:9092"}, "", STARTS_CONSOLE),
        (REGISTRY | UI | BROKER, "console", STARTS_CONSOLE),
    ],
)
def test_variables_select_the_program(variables, words, command):
    for links in ({}, SERVICE_LINKS):
        assert launch(links | variables, words).command == command.split()


@pytest.mark.parametrize(
    ("variables", "words", "option", "value"),
    [
        ({}, "", "allow_anonymous", False),
        (dict.fromkeys(OPEN, "false"), "", "allow_anonymous", False),
        (OPEN, "", "allow_anonymous", True),
        (OPEN, "--password /users", "allow_anonymous", False),
        ({}, "--allow-anonymous", "allow_anonymous", True),
        ({}, "", "compatibility", "BACKWARD"),
        ({SCHEMA: "none"}, "", "compatibility", "NONE"),
        ({SCHEMA: "none", AVRO: "full"}, "", "compatibility", "FULL"),
        ({"SCHEMA_REGISTRY_AVRO_COMPATIBILY_LEVEL": "full"}, "", "compatibility", "FULL"),
        ({SCHEMA: "none"}, "--compatibility forward", "compatibility", "FORWARD"),
        ({SCHEMA: "transitive_full"}, "--compatibility backward", "compatibility", "BACKWARD"),
        ({"SCHEMA_REGISTRY_LISTENERS": "http://:85"}, "--port 86", "port", 86),
        (dict.fromkeys(REGISTRY, ""), "-b c:1", "bootstrap_server", "c:1"),
        ({}, "-F /client -b c:1", "bootstrap_server", "c:1"),
        ({}, "-F /client", "bootstrap_server", "a:9092,b:9092"),
    ],
)
def test_registrys_options_win_over_its_variables(variables, words, option, value):
    found = launch(REGISTRY | variables, f"registry {words}")
    assert getattr(parser().parse_args(found.command[2:]), option) == value
    assert bool(found.client_settings) != ("-F" in words)  # Their file would replace the user's.


def test_health_check_finds_the_address_from_the_registrys_options_first():
    found = launch(REGISTRY, "registry --po 86 --host ::1")
    assert found.command[2:4] == ["--host=::1", "--port=86"]


def test_broker_with_a_mounted_file_names_the_program_that_it_is_not():
    found = launch(UI, files={"/mnt/shared/config/server.properties": "node.id=1"})
    assert found.command == ["minikafka-broker"]
    assert "KAFKA_CLUSTERS_0_BOOTSTRAPSERVERS (console)" in found.warnings[0]


def test_variables_without_effect_are_named():
    unused = {f"{CLUSTER}KAFKACONNECT_0_PASSWORD": "x", "KAFKA_CLUSTERS_1_BOOTSTRAPSERVERS": "b:1"}
    assert launch(UI | unused).warnings[0].endswith(": " + ", ".join(unused))


@pytest.mark.parametrize(
    ("variables", "name", "value"),
    [
        ({}, "CONNECT_BOOTSTRAP_SERVERS", "a:9092"),
        (REGISTRY, f"{CLUSTER}NAME", "local"),
        ({f"{STORE}CONNECTION_URL": "zookeeper:2181"}, f"{STORE}BOOTSTRAP_SERVERS", ""),
        ({f"{STORE}SECURITY_PROTOCOL": "PLAINTEXT"}, f"{STORE}BOOTSTRAP_SERVERS", "SSL://a:1"),
        (REGISTRY, "SCHEMA_REGISTRY_LISTENERS", "http://:8081,https://:8082"),
        (REGISTRY, "SCHEMA_REGISTRY_AUTHENTICATION_METHOD", "BASIC"),
        (REGISTRY, "SCHEMA_REGISTRY_SSL_CLIENT_AUTH", "true"),
        (REGISTRY, "SCHEMA_REGISTRY_RESOURCE_EXTENSION_CLASS", "example.Guard"),
        (REGISTRY, "SCHEMA_REGISTRY_MODE_MUTABILITY", "false"),
        (REGISTRY, "SCHEMA_REGISTRY_OPTS", "-Djava.security.auth.login.config=/secret"),
        (REGISTRY, "SCHEMA_REGISTRY_CSRF_PREVENTION_ENABLE", "true"),
        (UI, "JAVA_OPTIONS", "-Dauth.type=LDAP"),
        (UI, "AUTH_TYPE", "LOGIN_FORM"),
        (UI, "SPRING_SECURITY_USER_PASSWORD", "secret"),
        (UI, "SPRING_CONFIG_ADDITIONAL-LOCATION", "/roles.yaml"),
        (UI, "SERVER_SSL_ENABLED", "true"),
        (UI, "RBAC_ROLES_0_NAME", "readers"),
        (UI, "JAVA_OPTS", "-Dauth.type=LDAP"),
        (UI, f"{CLUSTER}MASKING_0_TYPE", "REMOVE"),
        (UI, f"{CLUSTER}SSL_TRUSTSTORELOCATION", "/store.jks"),
    ],
)
def test_start_is_refused_with_the_name_of_the_variable(variables, name, value):
    with pytest.raises(UsageError, match=name.replace("-", "_")) as refusal:
        launch(variables | {name: value})
    assert "secret" not in str(refusal.value)


def test_settings_file_of_kafka_ui_is_refused():
    with pytest.raises(UsageError, match="does not read"):
        launch(UI, files={"/etc/kafkaui/dynamic_config.yaml": "auth: {type: LDAP}"})


def test_prefix_of_an_address_sets_the_protocol():
    found = launch({f"{STORE}BOOTSTRAP_SERVERS": "SSL://a:1,b:1"})
    assert found.client_settings == {"security.protocol": "SSL", "bootstrap.servers": "a:1,b:1"}


def test_console_gets_the_security_settings_for_kafka_and_the_registry():
    given = {
        "PROPERTIES_SECURITY_PROTOCOL": "SSL",
        "PROPERTIES_SSL_ENDPOINT_IDENTIFICATION_ALGORITHM": "",
        "SSL_TRUSTSTORELOCATION": "/store.jks",
        "SCHEMAREGISTRY": "https://registry",
        "SCHEMAREGISTRYAUTH_USERNAME": "app",
        "SCHEMAREGISTRYAUTH_PASSWORD": "secret",
    }
    assert launch(UI | {CLUSTER + name: text for name, text in given.items()}).client_settings == {
        "bootstrap.servers": "a:9092",
        "security.protocol": "SSL",
        "ssl.endpoint.identification.algorithm": "",
        "ssl.truststore.location": "/store.jks",
        "schema.registry.url": "https://registry",
        "schema.registry.ssl.truststore.location": "/store.jks",
        "basic.auth.user.info": "app:secret",
    }


@pytest.mark.parametrize("name", ["DYNAMIC_CONFIG_ENABLED", "SPRING_CONFIG_LOCATION"])
def test_console_without_a_cluster_is_refused_with_the_command_to_use(name):
    with pytest.raises(UsageError, match="minikafka console -b"):
        launch({name: "true"})


def test_client_setting_continues_after_a_backslash():
    variables = REGISTRY | {f"{STORE}SASL_JAAS_CONFIG": "Module required \\\n  a=b;"}
    assert launch(variables).client_settings["sasl.jaas.config"] == "Module required a=b;"
