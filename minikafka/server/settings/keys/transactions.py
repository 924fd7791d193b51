"""The settings of idempotent producers, transactions and the topic `__transaction_state`."""

from minikafka.server.settings.declare import Declared, setting
from minikafka.server.settings.kinds import BOOLEAN, INT, SHORT


class TransactionSettings(Declared):
    producer_id_expiration_ms = setting(
        "producer.id.expiration.ms",
        86400000,
        kind=INT,
        at_least=1,
        dynamic="cluster-wide",
        doc="How long a partition keeps the state of a producer that has stopped writing to it.",
    )
    producer_id_expiration_check_interval_ms = setting(
        "producer.id.expiration.check.interval.ms",
        600000,
        kind=INT,
        at_least=1,
        internal=True,
        doc="How often the broker removes expired producer state.",
    )
    transaction_max_timeout_ms = setting(
        "transaction.max.timeout.ms",
        900000,
        kind=INT,
        at_least=1,
        doc="The longest transaction timeout that a producer can request.",
    )
    transactional_id_expiration_ms = setting(
        "transactional.id.expiration.ms",
        604800000,
        kind=INT,
        at_least=1,
        doc="How long the coordinator keeps a transactional id after its last transaction.",
    )
    transaction_two_phase_commit_enable = setting(
        "transaction.two.phase.commit.enable",
        False,
        kind=BOOLEAN,
        doc="Whether Kafka allows two-phase commit transactions, which never time out (KIP-939).",
        acted_upon=False,
        relied_upon=True,
    )
    transaction_partition_verification_enable = setting(
        "transaction.partition.verification.enable",
        True,
        kind=BOOLEAN,
        dynamic="cluster-wide",
        doc="Whether a leader verifies transactional records before it appends them, by asking "
        "the transaction coordinator if the partition is part of the producer's transaction "
        "(KIP-890).",
    )
    add_partitions_to_txn_retry_backoff_ms = setting(
        "add.partitions.to.txn.retry.backoff.ms",
        20,
        kind=INT,
        at_least=1,
        doc="How long the broker waits before it retries adding a partition to a producer's "
        "transaction, if the coordinator has returned the error CONCURRENT_TRANSACTIONS.",
    )
    add_partitions_to_txn_retry_backoff_max_ms = setting(
        "add.partitions.to.txn.retry.backoff.max.ms",
        100,
        kind=INT,
        at_least=0,
        doc="How long the broker keeps retrying to add a partition to a transaction before it "
        "returns an error to the producer.",
    )
    transaction_abort_timed_out_transaction_cleanup_interval_ms = setting(
        "transaction.abort.timed.out.transaction.cleanup.interval.ms",
        10000,
        kind=INT,
        at_least=1,
        doc="How often the coordinator aborts transactions that have timed out.",
    )
    transaction_remove_expired_transaction_cleanup_interval_ms = setting(
        "transaction.remove.expired.transaction.cleanup.interval.ms",
        3600000,
        kind=INT,
        at_least=1,
        doc="How often the coordinator removes expired transactional ids.",
    )
    transaction_state_log_num_partitions = setting(
        "transaction.state.log.num.partitions",
        50,
        kind=INT,
        at_least=1,
        doc="The number of partitions of the internal topic __transaction_state. Changing this "
        "setting has no effect once the topic exists.",
    )
    transaction_state_log_replication_factor = setting(
        "transaction.state.log.replication.factor",
        3,
        kind=SHORT,
        at_least=1,
        doc="The replication factor of the internal topic __transaction_state. The topic is not "
        "created until this many brokers are available.",
    )
    transaction_state_log_min_isr = setting(
        "transaction.state.log.min.isr",
        2,
        kind=INT,
        at_least=1,
        doc="The value of min.insync.replicas for the internal topic __transaction_state.",
    )
    transaction_state_log_segment_bytes = setting(
        "transaction.state.log.segment.bytes",
        104857600,
        kind=INT,
        at_least=1,
        doc="The segment size in bytes of the internal topic __transaction_state.",
    )
