"""Tests the lookup of a listener's JAAS entry, and the SASL settings that fail at startup."""

from pathlib import Path

import pytest
from harness.security.logins import OAUTHBEARER, PLAIN, SETTINGS

from minikafka.runtime.clock import WallClock
from minikafka.runtime.tasks import Scope
from minikafka.server.security.errors import SecurityConfigError
from minikafka.server.security.node import NodeSecurity
from minikafka.server.security.sasl.mechanism import SaslAuthenticationError
from minikafka.server.settings.broker import BrokerSettings
from minikafka.server.settings.declare import SettingError
from minikafka.server.settings.keys.sasl import (
    JAVA_PACKAGE,
    JWT_RETRIEVER,
    JWT_VALIDATOR,
    require_allowed_urls,
    system_properties,
)

OF_PLAIN, OF_OAUTH = "listener.name.client.plain.", "listener.name.client.oauthbearer."
HANDLER, JAAS = "sasl.server.callback.handler.class", "sasl.jaas.config"
JWKS = "sasl.oauthbearer.jwks.endpoint.url"
BETWEEN_BROKERS = {"inter.broker.listener.name": "CLIENT"}


def mechanisms(values: dict[str, str], options: str = ""):
    settings = BrokerSettings.parse(SETTINGS | values, system_properties({"KAFKA_OPTS": options}))
    security = NodeSecurity(settings, WallClock(), Scope("test", print))
    return security.of_listener(settings.listeners[-1]).sasl.mechanisms


@pytest.mark.parametrize(
    ("own_section", "own_property", "user"),
    [("", "", "general"), ("client", "", "own"), ("client", "user_given=x", "given")],
)
async def test_jaas_precedence_is_property_then_listener_section_then_general_section(
    own_section: str, own_property: str, user: str, tmp_path: Path
) -> None:
    (tmp_path / "jaas").write_text(
        f'KafkaServer {{ {PLAIN} user_general="${{word}}"; }};\n'
        f"{own_section}.KafkaServer {{ {PLAIN} user_own=x; }};\n"
        "Client { org.apache.zookeeper.server.auth.DigestLoginModule required user_other=x; };"
    )
    values = {OF_PLAIN + JAAS: own_property and f"{PLAIN} {own_property};"}
    options = f"-Xmx1g -Dword=x -Djava.security.auth.login.config={tmp_path}/jaas"
    server = mechanisms(values, options)["PLAIN"].new_server()
    assert server.evaluate(f"\0{user}\0x".encode(), 0).principal.name == user
    for other in {"general", "own", "given", "other"} - {user}:
        with pytest.raises(SaslAuthenticationError):
            server.evaluate(f"\0{other}\0x".encode(), 0)


@pytest.mark.parametrize(
    ("values", "expected"),
    [
        ({"sasl.enabled.mechanisms": "PLAIN,GSSAPI"}, r"GSSAPI \(Kerberos\).* is not supported"),
        ({"sasl.enabled.mechanisms": "plain"}, "Use one of PLAIN"),
        ({"sasl.enabled.mechanisms": ""}, "CLIENT is empty"),
        (BETWEEN_BROKERS, r"sasl.mechanism.inter.broker.protocol .*GSSAPI"),
        (
            BETWEEN_BROKERS
            | {"sasl.enabled.mechanisms": "PLAIN"}
            | {"sasl.mechanism.inter.broker.protocol": "OAUTHBEARER"},
            "must be included",
        ),
        ({OF_PLAIN + JAAS: "", JAAS: f"{PLAIN} user_a=hush;"}, f"Set {OF_PLAIN}{JAAS}"),
        ({OF_PLAIN + JAAS: f"{PLAIN} user_a=hush"}, "';' that ends an entry"),
        ({OF_PLAIN + JAAS: f"{PLAIN} a=hush; {PLAIN};"}, "one login module"),
        ({OF_PLAIN + JAAS: "com.example.Ldap required a=hush;"}, "com.example.Ldap"),
        ({OF_PLAIN + HANDLER: "com.example.Ldap"}, "com.example.Ldap"),
        ({OF_PLAIN + HANDLER: JAVA_PACKAGE + "plain.Ldap"}, "plain.Ldap"),
        ({OF_PLAIN + HANDLER: JWT_VALIDATOR}, "of another mechanism"),
        ({"principal.builder.class": JAVA_PACKAGE + "ByTenant"}, "ByTenant"),
        ({OF_OAUTH + "sasl.oauthbearer.jwt.validator.class": JAVA_PACKAGE + "Lax"}, "Lax"),
        ({JWKS: "file:/keys"}, "unsigned tokens would be accepted"),
        ({OF_OAUTH + JWKS: "file:/keys"}, "unsigned tokens would be accepted"),
        ({HANDLER: JWT_VALIDATOR}, "unsigned tokens would be accepted"),
        ({OF_OAUTH + HANDLER: JWT_VALIDATOR}, f"{JWKS} must be set"),
        ({OF_OAUTH + JAAS: f"{OAUTHBEARER} unsecuredValidatorAllowableClockSkewMs=hush;"}, "Skew"),
        (
            BETWEEN_BROKERS
            | {"sasl.mechanism.inter.broker.protocol": "OAUTHBEARER"}
            | {OF_OAUTH + "sasl.login.callback.handler.class": JWT_RETRIEVER}
            | {"sasl.oauthbearer.token.endpoint.url": "http://127.0.0.1:1/token"},
            "needs clientId and clientSecret",
        ),
    ],
)
async def test_invalid_settings_fail_startup(values: dict[str, str], expected: str) -> None:
    with pytest.raises((SecurityConfigError, SettingError), match=expected) as raised:
        mechanisms(values)
    assert "hush" not in str(raised.value)


async def test_a_jaas_file_is_read_only_when_it_is_needed(tmp_path: Path) -> None:
    options = f"-Djava.security.auth.login.config={tmp_path}/absent"
    assert "PLAIN" in mechanisms({}, options)
    with pytest.raises(SecurityConfigError, match="absent: No such file"):
        mechanisms({OF_PLAIN + JAAS: ""}, options)


async def test_another_mechanisms_entry_enables_no_unsigned_tokens(tmp_path: Path, caplog) -> None:
    values = {"sasl.enabled.mechanisms": "PLAIN,OAUTHBEARER", OF_OAUTH + JAAS: ""}
    options = f"-Djava.security.auth.login.config={tmp_path}/jaas"
    (tmp_path / "jaas").write_text(f"KafkaServer {{ {PLAIN} user_a=x; }};")
    assert list(mechanisms(values, options)) == ["PLAIN"]
    assert "the listener CLIENT does not offer OAUTHBEARER" in caplog.text
    (tmp_path / "jaas").write_text(f"KafkaServer {{ {PLAIN} user_a=x; {OAUTHBEARER}; }};")
    assert list(mechanisms(values, options)) == ["PLAIN", "OAUTHBEARER"]


@pytest.mark.parametrize("claim", ["issuer", "audience"])
async def test_expected_claim_needs_a_validator_or_an_unsecured_option(claim: str, caplog) -> None:
    key = f"sasl.oauthbearer.expected.{claim}"
    with pytest.raises(SecurityConfigError, match=f"despite {key}.*Set {OF_OAUTH}{HANDLER}"):
        mechanisms({key: "shop", OF_OAUTH + JAAS: f"{OAUTHBEARER};"})
    deliberate = {OF_OAUTH + JAAS: f"{OAUTHBEARER} unsecuredLoginStringClaim_sub=a;"}
    assert "OAUTHBEARER" in mechanisms({key: "shop"} | deliberate)
    assert f"does not use these options: {key}" in caplog.text


async def test_enabling_unsigned_tokens_dynamically_warns_once(caplog) -> None:
    settings = BrokerSettings.parse(SETTINGS | {"sasl.enabled.mechanisms": "PLAIN"})
    security = NodeSecurity(settings, WallClock(), Scope("test", print))
    for _ in range(2):
        security.reconfigure(BrokerSettings.parse(SETTINGS))
    assert caplog.text.count("the listener CLIENT accepts unsigned tokens") == 1


def test_provider_url_must_be_allowed() -> None:
    values = {JWKS: "file:/keys", OF_OAUTH + HANDLER: JWT_VALIDATOR}
    key = "org.apache.kafka.sasl.oauthbearer.allowed.urls"
    require_allowed_urls(values, {key: "file:/other,file:/keys"})
    with pytest.raises(SettingError, match=key):
        require_allowed_urls(values, {key: "file:/keys2"})
