"""Finds the protections that Kafka would not apply, and the security settings that it refuses."""

from typing import Any

from minikafka.doctor.for_kafka.risks import Risks
from minikafka.protocol.principal import KafkaPrincipal
from minikafka.server.broker_services.audit_log import AuditLog
from minikafka.server.metadata import record_types
from minikafka.server.metadata.image import MetadataImage
from minikafka.server.raft_runtime.log import RaftLog
from minikafka.server.security.authorizer.caller import Caller
from minikafka.server.security.authorizer.hosts import normal_address
from minikafka.server.security.authorizer.permissions import Permission
from minikafka.server.security.authorizer.standard_authorizer import StandardAuthorizer
from minikafka.server.security.sasl.configuration import JaasFile, MechanismConfig
from minikafka.server.security.tls import expiry, options, pem, pkcs12, revocation
from minikafka.server.security.tls.config import SslConfig, outgoing_listeners, ssl_config
from minikafka.server.security.tls.principal_mapper import SslPrincipalMapper
from minikafka.server.security.tls.stores import Stores, read_store_file, read_stores
from minikafka.server.settings.broker import BrokerSettings
from minikafka.server.settings.derived import security_protocols

#: The DER identifiers of PBES2 (encryption with AES), Ed25519 and Ed448.
_UNREADABLE = tuple(map(bytes.fromhex, ("06092a864886f70d01050d", "06032b6570", "06032b6571")))


def security_risks(settings: BrokerSettings, image: MetadataImage, wall_ms: int) -> Risks:
    """Judge the ACLs, and the listeners that a node uses. Raises `SecurityConfigError`."""
    for host in {each.host for each in image.acls.values() if settings.authorizer_class_name}:
        if (normal := normal_address(host)) and normal != host.partition("%")[0]:
            yield "acl-host", f"{host} (write {normal})"
    is_guarded = settings.authorizer_class_name and settings.is_broker and settings.is_controller
    to_itself = outgoing_listeners(settings) if is_guarded else set()
    for name in outgoing_listeners(settings).union(each.name for each in settings.listeners):
        protocol, user = security_protocols(settings)[name], "ANONYMOUS"
        if protocol.endswith("SSL"):
            stores = read_stores(config := ssl_config(settings, name, protocol))
            yield from _store_risks(settings, name, config, stores)
            if config.verifies_peers:
                yield from _trust_risks(name, stores, wall_ms)
            if stores.keys and config.client_auth != "none":
                subject = stores.keys[0].chain[0].subject
                user = SslPrincipalMapper(config.principal_mapping_rules).name_of(subject) or ""
        if name in to_itself and protocol.startswith("SASL"):
            role = "controller" if name in settings.controller_listener_names else "inter.broker"
            mechanism = settings.value(f"sasl.mechanism.{role}.protocol")
            login = MechanismConfig(settings, name, mechanism, JaasFile(settings.system_properties))
            user = login.options.get("username", "")
        if name in to_itself and user and _is_denied(KafkaPrincipal("User", user), settings, image):
            yield "super-user", f"User:{user}"


def scram_risks(image: MetadataImage, log: RaftLog) -> Risks:
    """Judge the records after the snapshot, which Kafka's `ScramDelta` applies in any order. It
    drops a whole mechanism if a deletion finds no other user, as it can if all users are recent.
    """
    kinds = (record_types.USER_SCRAM_CREDENTIAL, record_types.REMOVE_USER_SCRAM_CREDENTIAL)
    recent: list[Any] = [each for batch in log.batches() for each in batch.records or ()]
    changed = {(each.name, each.mechanism) for each in recent if each.api_key in kinds}
    users = image.scram_credentials.keys()
    exposed = {each for _, each in changed - users} - {each for _, each in users - changed}
    yield from (("scram-users", name) for name, mechanism in users if mechanism in exposed)


def _is_denied(principal: KafkaPrincipal, settings: BrokerSettings, image: MetadataImage) -> bool:
    acls = StandardAuthorizer(settings, image, is_loaded=lambda: True, audit=AuditLog(lambda: 0))
    # The node's own address is unknown, so any that an ACL names will do.
    hosts = {"127.0.0.1", *(each.host.partition("/")[0] for each in image.acls.values())} - {"*"}
    return not any(Caller(principal, host, acls).may(Permission.CLUSTER_ACTION) for host in hosts)


def _trust_risks(listener: str, stores: Stores, wall_ms: int) -> Risks:
    for each in revocation.split_lists(stores.revocations):
        if any(revocation.revoked_certificates(each)):
            yield "revocation", listener
    ends = [(each, e.wall_ms) for each in stores.trusted for e in expiry.chain_expiries([each])]
    valid = {each.public_key for each, end_ms in ends if end_ms > wall_ms}
    yield from (("expired-authority", e.subject) for e, _ in ends if e.public_key not in valid)


def _store_risks(settings: BrokerSettings, name: str, config: SslConfig, stores: Stores) -> Risks:
    def key_of(key: str, *others: str) -> str:
        prefix = f"listener.name.{name.lower()}."
        return prefix * any(prefix + each in settings.originals for each in (key, *others)) + key

    if options.KEY_STORE in config.jvm_stores:
        yield "setting-missing", f"ssl.keystore.location={config.keystore_location}"
    paths = {"ssl.keystore": config.keystore_location, "ssl.truststore": config.truststore_location}
    for (store, path), is_used in zip(paths.items(), (stores.keys, stores.trusted), strict=True):
        content = read_store_file(path) if path else b""
        is_pem, kind = not path or pem.is_pem(content), f"{store}.type"
        if store == "ssl.truststore" and pkcs12.lacks_aliases(content, config.truststore_password):
            yield "trust-store", config.truststore_name
        if is_used and is_pem != (settings.of_listener(name, kind) == "PEM"):
            key = key_of(kind, f"{store}.location", f"{store}.key", f"{store}.certificates")
            yield "setting-missing", f"{key}={'PEM' if is_pem else 'JKS'}"  # JKS covers PKCS12.
        if is_pem and settings.of_listener(name, f"{store}.password") is not None:
            yield "setting-refused", key_of(f"{store}.password")
        if is_pem and is_used and store == "ssl.keystore":
            plain = pem.read_blocks(stores.keys[0].key_pem, b"PRIVATE KEY")
            keys = plain or pem.read_blocks(stores.keys[0].key_pem, b"ENCRYPTED PRIVATE KEY")
            if not keys or any(each in keys[0][:32] for each in _UNREADABLE):
                yield "key-format", config.keystore_name
            if plain and config.key_password:
                yield "setting-refused", key_of("ssl.key.password")
