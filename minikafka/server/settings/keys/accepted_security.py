"""Security keys that are accepted but not used. See `accepted` for the format.

`security/tls/options.py` and `security/sasl/configuration.py` reject the values that a listener
cannot honor. `tests/unit/security/test_option_audit.py` classifies every key.
"""

from typing import Final

TABLE: Final = """\
principal.builder.class: class = \
org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder, per-broker
    The class that derives a principal from a connection. The node fails at startup unless the value
    names one of Kafka's built-in classes that minikafka implements.
security.providers: string = null
    Additional Java security providers. A node that uses TLS or SASL fails at startup if this is
    set.
sasl.client.callback.handler.class: plugin = null
    The class that supplies this node's SASL credentials. The node fails at startup unless the value
    names one of Kafka's built-in classes that minikafka implements.
sasl.login.class: plugin = null
    The class that performs this node's SASL login. The node fails at startup unless the value names
    one of Kafka's built-in classes that minikafka implements.
sasl.login.connect.timeout.ms: int = null
    How long Kafka waits for a connection to the OAuth provider.
sasl.login.read.timeout.ms: int = null
    How long Kafka waits for a response from the OAuth provider.
sasl.login.refresh.buffer.seconds: short = 300, per-broker
    Kafka renews its credential at least this long before the credential expires.
sasl.login.refresh.min.period.seconds: short = 60, per-broker
    The shortest time between two renewals of Kafka's credential.
sasl.login.refresh.window.factor: double = 0.8, per-broker
    The fraction of a credential's lifetime after which Kafka renews it.
sasl.login.refresh.window.jitter: double = 0.05, per-broker
    The fraction of a credential's lifetime by which the renewal time varies randomly.
sasl.login.retry.backoff.ms: long = 100
    The initial delay between Kafka's attempts to reach the OAuth provider.
sasl.login.retry.backoff.max.ms: long = 10000
    The longest delay between Kafka's attempts to reach the OAuth provider.
sasl.kerberos.service.name: string = null, per-broker
    The Kerberos service name under which Kafka runs.
sasl.kerberos.kinit.cmd: string = /usr/bin/kinit, per-broker
    The path of the Kerberos command kinit.
sasl.kerberos.min.time.before.relogin: long = 60000, per-broker
    The shortest time between two Kerberos logins, in milliseconds.
sasl.kerberos.principal.to.local.rules: list = DEFAULT, per-broker
    The rules that map Kerberos principals to user names.
sasl.kerberos.ticket.renew.jitter: double = 0.05, per-broker
    The fraction by which the renewal time of a Kerberos ticket varies randomly.
sasl.kerberos.ticket.renew.window.factor: double = 0.8, per-broker
    The fraction of a Kerberos ticket's lifetime after which Kafka renews it.
sasl.oauthbearer.assertion.algorithm: string = RS256, ~ES256/RS256
    The algorithm with which Kafka signs OAuth client assertions.
sasl.oauthbearer.assertion.claim.aud: string = null
    The audience (aud) claim of OAuth client assertions.
sasl.oauthbearer.assertion.claim.exp.seconds: int = 300, 0..86400
    How long an OAuth client assertion is valid.
sasl.oauthbearer.assertion.claim.iss: string = null
    The issuer (iss) claim of OAuth client assertions.
sasl.oauthbearer.assertion.claim.jti.include: boolean = false
    Whether each OAuth client assertion has a unique id (jti) claim.
sasl.oauthbearer.assertion.claim.nbf.seconds: int = 60, 0..3600
    How many seconds in the past the validity of a new OAuth client assertion starts.
sasl.oauthbearer.assertion.claim.sub: string = null
    The subject (sub) claim of OAuth client assertions.
sasl.oauthbearer.assertion.file: string = null
    A file that contains an already signed OAuth client assertion. A node that requests OAuth tokens
    fails at startup if this is set.
sasl.oauthbearer.assertion.private.key.file: string = null
    The PEM file with the private key that signs OAuth client assertions. A node that requests OAuth
    tokens fails at startup if this is set.
sasl.oauthbearer.assertion.private.key.passphrase: password = null
    The passphrase of the private key that signs OAuth client assertions.
sasl.oauthbearer.assertion.template.file: string = null
    A file with additional claims and headers for OAuth client assertions.
sasl.oauthbearer.jwt.retriever.class: plugin = \
org.apache.kafka.common.security.oauthbearer.DefaultJwtRetriever
    The class that fetches OAuth tokens. The node fails at startup unless the value names one of
    Kafka's built-in classes that minikafka implements.
sasl.oauthbearer.jwt.validator.class: plugin = \
org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator
    The class that validates OAuth tokens. The node fails at startup unless the value names one of
    Kafka's built-in classes that minikafka implements.
sasl.oauthbearer.scope.claim.name: string = scope
    The name of the claim in an OAuth token that contains the scope.
ssl.engine.factory.class: plugin = null, per-broker
    A Java class that creates TLS engines. A TLS listener accepts only Kafka's default class.
ssl.keymanager.algorithm: string = SunX509, per-broker
    The algorithm of Java's key manager. A TLS listener accepts only Java's built-in algorithms.
ssl.keystore.type: string = JKS, per-broker
    The format of the key store. minikafka detects the format from the file's content, and rejects
    types that need another Java provider, such as PKCS11.
ssl.protocol: string = TLSv1.3, per-broker
    The type of Java's TLS context. A TLS listener accepts only Java's SSL and TLS types, and offers
    the versions in ssl.enabled.protocols.
ssl.provider: string = null, per-broker
    The name of Java's TLS provider. A TLS listener accepts only Java's default, SunJSSE.
ssl.secure.random.implementation: string = null, per-broker
    Java's random number generator for TLS. A TLS listener accepts only Java's built-in generators,
    and uses OpenSSL's generator instead.
ssl.trustmanager.algorithm: string = PKIX, per-broker
    The algorithm of Java's trust manager. A TLS listener that verifies certificates accepts only
    Java's built-in algorithms.
ssl.truststore.type: string = JKS, per-broker
    The format of the trust store. minikafka detects the format from the file's content, and rejects
    types that need another Java provider, such as PKCS11.
"""
