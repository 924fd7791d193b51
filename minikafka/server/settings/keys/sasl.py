"""The settings of SASL and delegation tokens, and the Java class names that they accept.

Each `sasl.…` key may have the prefix `listener.name.NAME.` or `listener.name.NAME.MECHANISM.`.
"""

import re
from collections.abc import Mapping
from typing import Final

from minikafka.server.settings.declare import Declared, SettingError, optional, setting
from minikafka.server.settings.kinds import BOOLEAN, INT, LIST, LONG, PASSWORD, PLUGIN, STRING
from minikafka.text.properties import join_continued_lines
from minikafka.text.variables import (
    EXTRA_ARGS_VARIABLE,
    JAVA_TOOL_VARIABLE,
    JDK_VARIABLE,
    KAFKA_OPTS_VARIABLE,
)

JAVA_PACKAGE: Final = "org.apache.kafka.common.security."
JWT_VALIDATOR: Final = JAVA_PACKAGE + "oauthbearer.OAuthBearerValidatorCallbackHandler"
JWT_RETRIEVER: Final = JAVA_PACKAGE + "oauthbearer.OAuthBearerLoginCallbackHandler"
PRINCIPAL_BUILDER: Final = "principal.builder.class"
JAAS_FILE: Final = "java.security.auth.login.config"
_JVM_VARIABLES: Final = (
    JAVA_TOOL_VARIABLE,
    JDK_VARIABLE,
    "KAFKA_HEAP_OPTS",
    "KAFKA_JVM_PERFORMANCE_OPTS",
    "KAFKA_GC_LOG_OPTS",
    "KAFKA_JMX_OPTS",
    "KAFKA_LOG4J_OPTS",
    KAFKA_OPTS_VARIABLE,
    EXTRA_ARGS_VARIABLE,
    "_JAVA_OPTIONS",
)
"""The variables whose options reach Kafka's JVM. A later variable overrides an earlier one."""
_ALLOWED_URLS: Final = "org.apache.kafka.sasl.oauthbearer.allowed.urls"
_URL_KEYS: Final = {
    JWT_VALIDATOR: "sasl.oauthbearer.jwks.endpoint.url",
    JWT_RETRIEVER: "sasl.oauthbearer.token.endpoint.url",
}

#: For each key, the Kafka classes that minikafka implements itself, without the `JAVA_PACKAGE`
#: prefix.
KNOWN_CLASSES: Final = {
    "ssl.engine.factory.class": ("ssl.DefaultSslEngineFactory",),
    PRINCIPAL_BUILDER: ("authenticator.DefaultKafkaPrincipalBuilder",),
    "sasl.server.callback.handler.class": (
        "plain.internals.PlainServerCallbackHandler",
        "oauthbearer.OAuthBearerValidatorCallbackHandler",
        "oauthbearer.internals.unsecured.OAuthBearerUnsecuredValidatorCallbackHandler",
    ),
    "sasl.login.callback.handler.class": (
        "oauthbearer.OAuthBearerLoginCallbackHandler",
        "oauthbearer.internals.unsecured.OAuthBearerUnsecuredLoginCallbackHandler",
    ),
    "sasl.client.callback.handler.class": (
        "authenticator.SaslClientCallbackHandler",
        "oauthbearer.internals.OAuthBearerSaslClientCallbackHandler",
    ),
    "sasl.login.class": (
        "authenticator.DefaultLogin",
        "oauthbearer.internals.OAuthBearerRefreshingLogin",
    ),
    "sasl.oauthbearer.jwt.validator.class": (
        "oauthbearer.DefaultJwtValidator",
        "oauthbearer.BrokerJwtValidator",
    ),
    "sasl.oauthbearer.jwt.retriever.class": (
        "oauthbearer.DefaultJwtRetriever",
        "oauthbearer.ClientCredentialsJwtRetriever",
        "oauthbearer.FileJwtRetriever",
    ),
}


def require_known_class(key: str, unprefixed_key: str, name: object) -> None:
    """Raise SettingError if a security setting names a Java class that is not built in."""
    known = [JAVA_PACKAGE + short for short in KNOWN_CLASSES.get(unprefixed_key, ())]
    if known and name not in known:
        reason = f"minikafka cannot load Java classes. The built-in classes are {', '.join(known)}"
        raise SettingError(key, str(name), reason)


def system_properties(environ: Mapping[str, str]) -> dict[str, str]:
    """Extract the `-Dname=value` options from `KAFKA_OPTS` and the other variables with JVM
    options, splitting at spaces as Kafka's scripts do.
    """
    text = " ".join(join_continued_lines(environ.get(name, "")) for name in _JVM_VARIABLES)
    words = (word.strip("\"'") for word in text.split())
    pairs = (word[2:].partition("=") for word in words if word.startswith("-D"))
    return {name: value.strip("\"'") for name, _, value in pairs}


def jaas_location(properties: Mapping[str, str]) -> str:
    """Return the path of the JAAS file that the JVM's system properties name, or else ""."""
    # Java also accepts a URL, and a second "=" that makes it ignore all other configurations.
    given = properties.get(JAAS_FILE, "")
    return given.removeprefix("=").removeprefix("file://").removeprefix("file:")


def require_allowed_urls(values: Mapping[str, str], properties: Mapping[str, str]) -> None:
    """Raise SettingError if the settings use an OAuth provider's URL that is not listed in the
    system property `org.apache.kafka.sasl.oauthbearer.allowed.urls` in `KAFKA_OPTS`.
    """
    classes = {value.strip() for value in values.values()}
    used = tuple(key for name, key in _URL_KEYS.items() if name in classes)
    allowed = properties.get(_ALLOWED_URLS, "").split(",")
    for key, url in values.items():
        if key.endswith(used) and url.strip() not in allowed:
            shown = re.sub(r"(?<=//).*@|\?.*", "", url)  # These parts may contain credentials.
            raise SettingError(
                key, shown, f"To allow this URL, add -D{_ALLOWED_URLS}=URL to KAFKA_OPTS"
            )


class SaslSettings(Declared):
    """The settings that control how clients authenticate, and how this node authenticates to other
    nodes.
    """

    sasl_enabled_mechanisms = setting(
        "sasl.enabled.mechanisms",
        ("GSSAPI",),
        kind=LIST,
        dynamic="per-broker",
        doc="The mechanisms that a SASL listener offers. PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 and "
        "OAUTHBEARER are supported, but GSSAPI is not.",
    )
    sasl_mechanism_inter_broker_protocol = setting(
        "sasl.mechanism.inter.broker.protocol",
        "GSSAPI",
        kind=STRING,
        dynamic="per-broker",
        doc="The SASL mechanism with which this broker authenticates to other brokers.",
    )
    sasl_mechanism_controller_protocol = setting(
        "sasl.mechanism.controller.protocol",
        "GSSAPI",
        kind=STRING,
        doc="The SASL mechanism with which this node authenticates to the controllers.",
    )
    sasl_jaas_config = optional(
        "sasl.jaas.config",
        kind=PASSWORD,
        sensitive=True,
        dynamic="per-broker",
        doc="The JAAS login configuration for one SASL mechanism of one listener. This setting "
        'needs the prefix "listener.name.NAME.MECHANISM.". It overrides the JAAS file that '
        "KAFKA_OPTS names.",
    )
    sasl_server_max_receive_size = setting(
        "sasl.server.max.receive.size",
        524288,
        kind=INT,
        doc="The size limit in bytes for a request during SASL authentication.",
    )
    sasl_server_callback_handler_class = optional(
        "sasl.server.callback.handler.class",
        kind=PLUGIN,
        doc="Set this to Kafka's OAuthBearerValidatorCallbackHandler to make the broker verify "
        "the signatures of OAuth tokens. This setting needs the prefix "
        '"listener.name.NAME.oauthbearer.".',
    )
    sasl_login_callback_handler_class = optional(
        "sasl.login.callback.handler.class",
        kind=PLUGIN,
        doc="Set this to Kafka's OAuthBearerLoginCallbackHandler to make this node fetch its "
        "own OAuth tokens from sasl.oauthbearer.token.endpoint.url. This setting needs the "
        'prefix "listener.name.NAME.oauthbearer.".',
    )
    sasl_oauthbearer_jwks_endpoint_url = optional(
        "sasl.oauthbearer.jwks.endpoint.url",
        kind=STRING,
        doc="The http:, https: or file: URL of the JSON Web Key Set that the broker uses to "
        "verify OAuth tokens.",
    )
    sasl_oauthbearer_jwks_endpoint_refresh_ms = setting(
        "sasl.oauthbearer.jwks.endpoint.refresh.ms",
        3600000,
        kind=LONG,
        doc="How often the broker reloads the JSON Web Key Set, which it uses to verify OAuth "
        "tokens.",
    )
    sasl_oauthbearer_jwks_endpoint_retry_backoff_ms = setting(
        "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms",
        100,
        kind=LONG,
        doc="The delay after the first failed attempt to load the JSON Web Key Set. The delay "
        "doubles with each further attempt.",
    )
    sasl_oauthbearer_jwks_endpoint_retry_backoff_max_ms = setting(
        "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms",
        10000,
        kind=LONG,
        doc="How long the broker keeps retrying to load the JSON Web Key Set.",
    )
    sasl_oauthbearer_allow_unverified_audience = setting(
        "sasl.oauthbearer.allow.unverified.audience",
        False,
        kind=BOOLEAN,
        doc="Whether a listener that validates signed tokens accepts every audience if none is "
        "expected. Otherwise, the node fails at startup without an expected audience.",
    )
    sasl_oauthbearer_allow_unverified_issuer = setting(
        "sasl.oauthbearer.allow.unverified.issuer",
        False,
        kind=BOOLEAN,
        doc="Whether a listener that validates signed tokens accepts every issuer if none is "
        "expected. Otherwise, the node fails at startup without an expected issuer.",
    )
    sasl_oauthbearer_clock_skew_seconds = setting(
        "sasl.oauthbearer.clock.skew.seconds",
        30,
        kind=INT,
        doc="How far the OAuth provider's clock may differ from the broker's when a token is "
        "validated.",
    )
    sasl_oauthbearer_expected_audience = setting(
        "sasl.oauthbearer.expected.audience",
        (),
        kind=LIST,
        doc='The audiences that the broker accepts in the "aud" claim of an OAuth token. If the '
        "list is empty, sasl.oauthbearer.allow.unverified.audience applies.",
    )
    sasl_oauthbearer_expected_issuer = optional(
        "sasl.oauthbearer.expected.issuer",
        kind=STRING,
        doc='The issuer that an OAuth token must name in its "iss" claim. If no issuer is '
        "configured, sasl.oauthbearer.allow.unverified.issuer applies.",
    )
    sasl_oauthbearer_sub_claim_name = setting(
        "sasl.oauthbearer.sub.claim.name",
        "sub",
        kind=STRING,
        doc="The name of the claim in an OAuth token that contains the user name.",
    )
    sasl_oauthbearer_token_endpoint_url = optional(
        "sasl.oauthbearer.token.endpoint.url",
        kind=STRING,
        doc="The http:, https: or file: URL from which this node gets its own OAuth tokens.",
    )
    sasl_oauthbearer_client_credentials_client_id = optional(
        "sasl.oauthbearer.client.credentials.client.id",
        kind=STRING,
        doc="The client id that this node sends when it requests an OAuth token. The default is "
        'the "clientId" option of the JAAS configuration.',
    )
    sasl_oauthbearer_client_credentials_client_secret = optional(
        "sasl.oauthbearer.client.credentials.client.secret",
        kind=PASSWORD,
        sensitive=True,
        doc="The client secret that this node sends when it requests an OAuth token. The "
        'default is the "clientSecret" option of the JAAS configuration.',
    )
    sasl_oauthbearer_scope = optional(
        "sasl.oauthbearer.scope",
        kind=STRING,
        doc="The scope that this node asks for when it requests an OAuth token. The default is "
        'the "scope" option of the JAAS configuration.',
    )
    delegation_token_secret_key = optional(
        "delegation.token.secret.key",
        kind=PASSWORD,
        sensitive=True,
        doc="The secret with which delegation tokens are signed. All nodes must have the same "
        "secret. If no secret is configured, delegation tokens are disabled.",
    )
    delegation_token_max_lifetime_ms = setting(
        "delegation.token.max.lifetime.ms",
        604800000,
        kind=LONG,
        at_least=1,
        doc="The age after which a delegation token can no longer be renewed.",
    )
    delegation_token_expiry_time_ms = setting(
        "delegation.token.expiry.time.ms",
        86400000,
        kind=LONG,
        at_least=1,
        doc="How long a delegation token is valid unless it is renewed.",
    )
    delegation_token_expiry_check_interval_ms = setting(
        "delegation.token.expiry.check.interval.ms",
        3600000,
        kind=LONG,
        at_least=1,
        doc="How often expired delegation tokens are removed.",
    )
