"""Security keys that are accepted but not used. See `accepted` for the format."""

from typing import Final

TABLE: Final = """\
principal.builder.class: class = \
org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder, per-broker
    What derives principals from connections. Any class but Kafka's own ends the start.
security.providers: string = null, relied_upon
    Java security providers. They mean nothing here.
sasl.client.callback.handler.class: class = null
    What supplies credentials. Any class but Kafka's own ends the start.
sasl.login.class: class = null
    What logs in. Any class but Kafka's own ends the start.
sasl.login.connect.timeout.ms: int = null
    How long to wait for a connection to the OAuth provider.
sasl.login.read.timeout.ms: int = null
    How long to wait for an answer of the OAuth provider.
sasl.login.refresh.buffer.seconds: short = 300, per-broker
    A credential is renewed at least so long before it expires.
sasl.login.refresh.min.period.seconds: short = 60, per-broker
    A credential is renewed at most so often.
sasl.login.refresh.window.factor: double = 0.8, per-broker
    The part of a credential's life after which it is renewed.
sasl.login.refresh.window.jitter: double = 0.05, per-broker
    The part of a credential's life by which that moment varies.
sasl.login.retry.backoff.ms: long = 100
    The first pause between attempts to reach the OAuth provider.
sasl.login.retry.backoff.max.ms: long = 10000
    The longest pause between attempts to reach the OAuth provider.
sasl.kerberos.service.name: string = null, per-broker
    The Kerberos service under which Kafka runs.
sasl.kerberos.kinit.cmd: string = /usr/bin/kinit, per-broker
    The path of kinit.
sasl.kerberos.min.time.before.relogin: long = 60000, per-broker
    The shortest time between two Kerberos logins, in ms.
sasl.kerberos.principal.to.local.rules: list = DEFAULT, per-broker
    Rules that shorten Kerberos principals to user names.
sasl.kerberos.ticket.renew.jitter: double = 0.05, per-broker
    The share of chance in the time at which a ticket is renewed.
sasl.kerberos.ticket.renew.window.factor: double = 0.8, per-broker
    The part of a ticket's life after which it is renewed.
sasl.oauthbearer.assertion.algorithm: string = RS256, ~ES256/RS256
    How client assertions are signed.
sasl.oauthbearer.assertion.claim.aud: string = null
    The aud claim of client assertions.
sasl.oauthbearer.assertion.claim.exp.seconds: int = 300, 0..86400
    How long a client assertion is valid.
sasl.oauthbearer.assertion.claim.iss: string = null
    The iss claim of client assertions.
sasl.oauthbearer.assertion.claim.jti.include: boolean = false
    Whether client assertions carry a unique jti claim.
sasl.oauthbearer.assertion.claim.nbf.seconds: int = 60, 0..3600
    Since how many seconds a new client assertion is valid.
sasl.oauthbearer.assertion.claim.sub: string = null
    The sub claim of client assertions.
sasl.oauthbearer.assertion.file: string = null
    A file with a finished client assertion.
sasl.oauthbearer.assertion.private.key.file: string = null
    The key that signs client assertions, a PEM file.
sasl.oauthbearer.assertion.private.key.passphrase: password = null
    The passphrase of that key.
sasl.oauthbearer.assertion.template.file: string = null
    A file with claims and headers of client assertions.
sasl.oauthbearer.jwt.retriever.class: class = \
org.apache.kafka.common.security.oauthbearer.DefaultJwtRetriever
    What gets tokens. Any class but Kafka's own ends the start.
sasl.oauthbearer.jwt.validator.class: class = \
org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator
    What checks tokens. Any class but Kafka's own ends the start.
sasl.oauthbearer.scope.claim.name: string = scope
    The claim that holds the scope.
ssl.engine.factory.class: class = null, per-broker
    A Java class that makes TLS engines. Java classes cannot be loaded here.
ssl.keymanager.algorithm: string = SunX509, per-broker
    Java's key manager. It means nothing here.
ssl.keystore.type: string = JKS, per-broker
    The format of the key store. Here its content tells it.
ssl.protocol: string = TLSv1.3, per-broker
    Java's kind of TLS context. The versions on offer are those of ssl.enabled.protocols.
ssl.provider: string = null, per-broker
    Java's TLS provider. It means nothing here.
ssl.secure.random.implementation: string = null, per-broker
    Java's random source for TLS. It means nothing here.
ssl.trustmanager.algorithm: string = PKIX, per-broker
    Java's trust manager. It means nothing here.
ssl.truststore.type: string = JKS, per-broker
    The format of the trust store. Here its content tells it.
"""
