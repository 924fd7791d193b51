"""Compares the scripts of `minikafka scripts` with Apache Kafka's own tools on the same broker.

Every command runs with both, and must give the same exit status and the same stdout. In a command,
`@` stands for a word that differs between the two, so that each changes its own topics and groups.
"""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest
from confluent_kafka import Consumer, TopicPartition
from harness.brokers.broker import Listener, RunningBroker, free_port, listener_settings
from harness.brokers.cluster import RunningCluster
from harness.third_party.java_programs import ToolHost
from harness.tools.script_comparison import Both
from harness.waiting import wait_until

PLAIN_LOGIN = "org.apache.kafka.common.security.plain.PlainLoginModule required"
SERIALIZATION = "org.apache.kafka.common.serialization"


@pytest.fixture(scope="module")
def secured_port() -> int:
    return free_port()


@pytest.fixture(scope="module")
def both(tmp_path_factory: pytest.TempPathFactory, secured_port: int) -> Iterator[Both]:
    directory = tmp_path_factory.mktemp("scripts")
    broker = RunningBroker(directory)
    broker.configure(
        {
            **listener_settings(broker, Listener("SECURED", secured_port, "SASL_PLAINTEXT")),
            "sasl.enabled.mechanisms": "PLAIN",
            "listener.name.secured.plain.sasl.jaas.config": f'{PLAIN_LOGIN} user_app="secret";',
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": "User:ANONYMOUS",
            "group.consumer.heartbeat.interval.ms": "500",
            "group.consumer.min.heartbeat.interval.ms": "500",
        }
    )
    with broker, ToolHost(directory) as host:
        yield Both(host, directory, broker.bootstrap)


@pytest.mark.parametrize(
    "script",
    [
        "topics",
        "broker-api-versions",
        "console-producer",
        "console-consumer",
        "consumer-groups",
        "configs",
        "get-offsets",
        "acls",
        "consumer-perf-test",
        "dump-log",
        "leader-election",
        "reassign-partitions",
    ],
)
def test_options_of_every_script(both: Both, script: str) -> None:
    both(f"{script} --version")
    both(f"{script} --help")
    both(script)
    both(f"{script} --no-such", err="no-such is not a recognized option")


def test_topics(both: Both) -> None:
    both.each(
        "topics",
        """
        --create --topic @-a
        --create --topic @-a
        --create --topic @-a --if-not-exists true
        --create --topic=@.b -partitions 3 --config retention.ms=5 --config cleanup.policy=compact
        --create --topic @_c --replica-assignment 0,0 --config segment.ms=9999 --config flush.ms=7
        --create --topic @-d --replication-factor 3
        --create --topic @-d --replication-factor 0
        --create --topic @-d --partitions -1
        --create --topic @-d --partitions many
        --create --topic @-d --config retention.ms
        --create --topic @-d --config retention.ms=soon
        --create --topic @-d --config no.such=1
        --create --topic @-d --replica-assignment 0 --partitions 1
        --create --topic '@ d'
        --create
        --create --list
        --list
        --list --topic '@-a,@_.*'
        --list --topic absent
        --alter --topic @-a --partitions 2
        --alter --topic @-a --partitions 1
        --alter --topic @_c --partitions 3 --replica-assignment 0,0,0
        --alter --topic @_c --partitions 4 --replica-assignment 0,0,0,7
        --alter --topic @-a --config retention.ms=1
        --alter --topic absent --partitions 2
        --describe --topic mini.b
        --describe --topic mini_c --topics-with-overrides
        --describe --topic @-a --at-min-isr-partitions
        --describe --under-replicated-partitions
        --describe --unavailable-partitions --under-min-isr-partitions
        --describe --topic absent
        --describe --topic absent --if-exists
        --describe --topic-id AAAAAAAAAAAAAAAAAAAAAg
        --list --topic '('
        """,
    )
    both("topics $B --describe --topic @.*", mask=r"TopicId: \S+", ordered=False)
    topic_id = both("topics $B --describe --topic mini-a").out.split()[3]
    both(f"topics $B --describe --topic-id={topic_id}", mask=r"Elr: .*")
    both.each(
        "topics",
        """
        --delete --topic @[._].
        --delete --topic absent
        --delete --topic absent --if-exists
        """,
    )
    assert both("topics $B --list --topic @.*").out == "mini-a\n"
    both("topics --list", err="--bootstrap-server must be specified")
    both("topics --list --zookeeper localhost:2181", err="zookeeper is not a recognized option")


def test_cluster_and_api_versions(both: Both) -> None:
    both("broker-api-versions $B")
    both(
        f"broker-api-versions --bootstrap-server 127.0.0.1:{free_port()}",
        err="Request METADATA failed on brokers [127.0.0.1:",
    )
    both(f"cluster cluster-id -b {both.bootstrap}")
    both("cluster list-endpoints $B --include-fenced-brokers")
    both("cluster api-versions $B")
    both("cluster unregister $B --id 7")


def test_storage(both: Both, tmp_path: Path) -> None:
    for side in ("jvm0", "mini"):
        RunningBroker(tmp_path / side)
    formatting = f"storage format -t q1Sh-9_ISia_zwGINzRvyQ -c {tmp_path}/@/server.properties"
    both("storage random-uuid", mask=r"[\w-]{22}")
    both(f"{formatting} --release-version 4.1")
    both(formatting, err="is already formatted")
    both(f"{formatting} --ignore-formatted")
    both(f"storage info -c {tmp_path}/jvm0/server.properties")
    both("storage format")


def test_producer_consumer_and_offsets(both: Both) -> None:
    both("topics $B --create --topic @-lines")
    producer = "console-producer $B --topic @-lines --timeout 0"
    both(producer, "one\r\n\ngrüße\rlast")
    both(f"{producer} --property parse.key=true --property key.separator=: --sync", "k:v:w\n:\n")
    both(
        f"{producer} --reader-property parse.key=true --reader-property parse.headers=true "
        "--reader-property null.marker=NIL --compression-codec --request-required-acks 1",
        "a:1,b:NIL\tk\tv\nNIL\tNIL\tNIL\n",
    )
    both(f"{producer} --property parse.key=true --property ignore.error=true", "12345678\n")
    both(f"{producer} --property parse.key=true", "x\n", err="No key separator found on line")
    small = f"{producer} --command-property max.request.size=200"
    both(small, "x" * 300)
    both(f"{small} --sync", "x" * 300)
    columns = " ".join(
        f"--formatter-property print.{name}=true"
        for name in ("partition", "offset", "delivery", "epoch", "headers", "key")
    )
    consumer = "console-consumer $B --topic @-lines"
    one = "--partition 0 --max-messages 1 --offset"
    both(f"{consumer} --from-beginning --max-messages 9 {columns}", err="a total of 9 messages")
    both.each(
        "console-consumer --topic mini-lines",
        f"""
        {one} 2 --property print.timestamp=true
        {one} 7 --property null.literal=- --property print.key=true
        {one} 4 --property print.key=true --property print.value=no
        --partition 0 --offset earliest --max-messages 2 --property line.separator=';'
        {one} 8 --value-deserializer {SERIALIZATION}.LongDeserializer
        {one} 0 --value-deserializer {SERIALIZATION}.LongDeserializer
        --partition 0 --offset -3
        --partition 0 --group g
        --offset 1
        --include .*
        --from-beginning --command-property auto.offset.reset=latest
        --from-beginning --max-messages 0
        --from-beginning --max-messages 3 --group @-resumes
        --from-beginning --max-messages 3 --group @-resumes
        --from-beginning --max-messages 1 --command-property group.protocol=consumer
        """,
    )
    both(f"{consumer} --partition 0 --timeout-ms 100", err="Processed a total of 0 messages")
    both("console-consumer $B --include @-li.* --from-beginning --max-messages 1")
    both("topics $B --create --topic @-wide --partitions 12")
    both.each(
        "get-offsets",
        """
        --topic @-lines
        --topic @-lines --time -2
        --topic @-lines --time earliest-local
        --topic mini-lines --time max-timestamp
        --topic @-lines --time 1
        --topic @-lines --time 99999999999999
        --topic @-lines --time soon
        --topic @-(wide|lines)
        --topic @-wide --partitions 1,11
        --topic-partitions @-wide:2-4,@-wide:10-,@-lines:0,@-wide:-1
        --topic-partitions @-wide --topic @-wide
        --exclude-internal-topics
        """,
    )
    both(
        "get-offsets $B --topic absent", err="Error occurred: Could not match any topic-partitions"
    )


def test_groups_without_members(both: Both, tmp_path: Path) -> None:
    topic = "a-topic-with-a-rather-long-name"
    both(f"topics $B --create --topic @-{topic} --partitions 2")
    both(f"console-producer $B --topic @-{topic} --property parse.key=true", "a\t1\n" * 4)
    both(f"console-consumer $B --topic @-{topic} --group @-g --from-beginning --max-messages 3")
    (tmp_path / "plan.csv").write_text(f"mini-{topic},0,2\n")
    reset = f"--reset-offsets --group @-g --topic @-{topic}"
    both.each(
        "consumer-groups",
        f"""
        --describe --group @-g
        --describe --group @-g --verbose
        --describe --group @-g --members
        --describe --group @-g --state
        --describe --group @-g --state --verbose
        --describe --group absent
        --describe
        --list
        --list --state
        --list --type classic --state empty
        --list --state sleepy
        {reset} --to-earliest
        {reset} --to-latest --dry-run --export
        {reset}:0 --shift-by -1 --execute
        {reset} --to-current --dry-run
        {reset} --to-offset 99 --dry-run
        {reset}:0 --to-datetime 2001-01-01T00:00:00.000 --dry-run
        {reset}:0 --by-duration P1DT1H --dry-run
        {reset} --dry-run
        --reset-offsets --group @-g --to-earliest
        --reset-offsets --group @-g --all-topics --to-offset 1 --execute
        --reset-offsets --group @-new --topic @-{topic} --to-latest --execute
        --reset-offsets --group @-none --all-topics --to-latest --execute
        --reset-offsets --group @-new --group @-g --all-topics --to-latest --export
        --reset-offsets --group @-file --from-file {tmp_path}/plan.csv --execute
        --describe --group @-g --group @-new --group @-file
        --delete-offsets --group @-g --topic @-{topic}:1
        --delete-offsets --group @-g --topic absent
        --delete-offsets --group absent --topic @-{topic}
        --describe --group @-g
        --delete --group @-g
        --delete --group @-new --group absent
        --reset-offsets --group @-g --topic absent --to-latest --execute
        """,
        ordered=False,
    )


@pytest.mark.parametrize(
    "settings", [{"group.instance.id": "static"}, {"group.protocol": "consumer"}], ids=str
)
def test_group_with_a_member(both: Both, settings: dict[str, str]) -> None:
    group = f"busy-{len(str(settings))}"
    both("topics $B --create --if-not-exists --topic @-busy --partitions 2")
    member = Consumer({"bootstrap.servers": both.bootstrap, "group.id": group, **settings})
    try:
        member.subscribe(["mini-busy"])
        wait_until(lambda: member.poll(0.05) or len(member.assignment()) == 2, what="assignment")
        member.commit(offsets=[TopicPartition("mini-busy", 0, 0)], asynchronous=False)
        both.each(
            f"consumer-groups --group {group}",
            """
            --describe
            --describe --members
            --describe --members --verbose
            --describe --state --verbose
            --reset-offsets --all-topics --to-earliest --execute
            --delete-offsets --topic mini-busy
            --delete
            """,
            ordered=False,
        )
    finally:
        member.close()


def test_configs(both: Both) -> None:
    both("topics $B --create --topic @-set")
    both.each(
        "configs",
        """
        --alter --topic @-set --add-config retention.ms=5000,cleanup.policy=[compact,delete]
        --describe --entity-type topics --entity-name @-set
        --describe --topic @-set --all
        --alter --topic @-set --delete-config retention.ms,segment.ms
        --describe --topic @-set
        --alter --topic @-set --add-config retention.ms=soon
        --alter --topic @-set --add-config retention.ms
        --alter --topic @-set
        --alter --topic absent --add-config retention.ms=1
        --describe --topic absent
        --describe --topic absent --all
        --describe --entity-type things
        --alter --broker 0 --add-config log.cleaner.threads=2
        --alter --broker-defaults --add-config log.retention.ms=99999999
        --describe --entity-type brokers
        --describe --broker 0 --all
        --describe --broker 7
        --describe --entity-type brokers --entity-default
        --alter --entity-type brokers --entity-default --delete-config log.retention.ms
        --alter --group @-set --add-config consumer.session.timeout.ms=50000
        --describe --group @-set
        --alter --client-metrics @-set --add-config interval.ms=1000
        --describe --client-metrics @-set
        --alter --user @ --add-config SCRAM-SHA-256=[iterations=8192,password=x]
        --alter --user @ --add-config SCRAM-SHA-512=[password=y]
        --alter --user @ --add-config producer_byte_rate=1024,consumer_byte_rate=20000000
        --alter --user @ --client app --add-config request_percentage=50
        --describe --user @
        --describe --entity-type clients --entity-name app --entity-type users --entity-name @
        --alter --user @ --delete-config SCRAM-SHA-512
        --alter --user @ --delete-config consumer_byte_rate
        --alter --user @ --delete-config request_percentage
        --alter --user @ --add-config SCRAM-SHA-256=[password=x],producer_byte_rate=1
        --alter --user @ --add-config no.such=1
        --alter --user @ --add-config consumer_byte_rate=1,request_percentage=2
        --describe --user @
        --describe --user absent
        --alter --client-defaults --add-config producer_byte_rate=999999999
        --describe --entity-type clients
        --alter --ip 192.0.2.1 --add-config connection_creation_rate=10
        --describe --entity-type ips
        """,
    )
    both.each(
        "configs", "--describe --entity-type users\n--describe --entity-type topics", ordered=False
    )


def test_acls(both: Both) -> None:
    both.each(
        "acls",
        """
        --add --allow-principal User:@ --operation Read --topic @-t
        --add --allow-principal User:@ --operation Read --topic @-t
        --list --topic @-t
        --add --deny-principal User:@ --deny-host 192.0.2.1 --cluster
        --add --allow-principal User:@ --consumer --topic @-t --group @-g
        --add --allow-principal User:@ --producer --topic @- --resource-pattern-type prefixed
        --add --allow-principal User:@ --operation Write --group @-g
        --add --allow-principal User:@ --topic @-t --resource-pattern-type any
        --add --topic @-t
        --add --allow-principal User:@
        --list
        --list --principal User:@
        --list --topic @-t --resource-pattern-type match
        --remove --allow-principal User:@ --operation Read --topic @-t --force
        --remove --group @-g --force
        --list --topic @-t --group @-g
        """,
        # Kafka prints the entries in an order that varies, and the first has a space before it.
        mask=r"^ ?\t",
        ordered=False,
    )
    both("acls $B --add --allow-principal User:@ --transactional-id @ --operation Write")
    both("acls $B --list --transactional-id @")


def test_client_properties(both: Both, secured_port: int, tmp_path: Path) -> None:
    for password in ("secret", "wrong"):
        (tmp_path / password).write_text(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"
            f'sasl.jaas.config={PLAIN_LOGIN} username="app" password="{password}";\n'
        )
        where = (
            f"--bootstrap-server 127.0.0.1:{secured_port} --command-config {tmp_path}/{password}"
        )
        detail = "(?<=command : ).*" if password == "wrong" else ""
        both(f"topics {where} --list", mask=detail)
        both(f"topics {where} --create --topic denied", mask=detail)
        both(f"cluster cluster-id {where}")
        both(f"console-producer {where} --topic denied", "x\n")
        both(f"console-consumer {where} --topic denied")
        both(f"acls {where} --list", mask="(?<=Exception: ).*")
    both(f"topics $B --list --command-config {tmp_path}/absent")


def test_round_robin_partitioner(both: Both) -> None:
    both("topics $B --create --topic @-turns --partitions 3")
    setting = "partitioner.class=org.apache.kafka.clients.producer.RoundRobinPartitioner"
    both(f"console-producer $B --topic @-turns --sync --command-property {setting}", "x\n" * 9)
    both("get-offsets $B --topic @-turns")


def test_perf_tests(both: Both, tmp_path: Path) -> None:
    (tmp_path / "payloads").write_text("same;same;")
    both("topics $B --create --topic @-perf")
    both.each(
        "producer-perf-test --topic @-perf --throughput 500 --reporting-interval 99999",
        f"""
        --num-records 5 --payload-monotonic --key-distribution range --record-key-range 2
        --num-records 5 --payload-file {tmp_path}/payloads --payload-delimiter ';'
        --num-records 20 --record-size 999 --producer-props acks=1 linger.ms=1
        --num-records 20 --record-size 999 --warmup-records 5
        --num-records 10 --record-size 9 --transaction-duration-ms 50000
        --num-records 1 --record-size 9 --command-property acks
        --num-records 1 --record-size 9 --command-property compression.type=text
        --num-records 1 --record-size 9 --key-distribution random
        --num-records 1 --record-size 9 --warmup-records 1
        --num-records 0 --record-size 9
        --num-records 1
        """,
        # This hides the measured figures, but not the number of their decimal places.
        mask=r"(?<=[ (])\d+(?=\.\d| ms)|\d(?=\d* (ms|records/|MB))",
    )
    both(
        "console-consumer $B --topic @-perf --from-beginning --max-messages 10 "
        "--formatter-property print.key=true"
    )
    both.each(
        "consumer-perf-test",
        """
        --topic @-perf --num-records 60 --group @-perf
        --include @-per. --messages 60 --hide-header --fetch-size 9999 --date-format "yy'T'HH"
        --topic @-perf --num-records 60 --show-detailed-stats --reporting-interval 99999
        --topic @-perf --num-records 1 --from-latest --timeout 1000
        --topic @-perf
        --num-records 1
        """,
        # This hides the times and the rates, but not the number and the size of the records.
        mask=r"\d\d(?=[-: T])|(?<=[:T])\d+|[\d.]+(?=, \d+(, [-\d.]+){5}$)|(, [-\d.]+){5}$",
    )


def test_dump_log(both: Both, tmp_path: Path) -> None:
    settings = {"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1"}
    broker = RunningBroker(tmp_path)
    broker.configure(settings | {"log.index.interval.bytes": "1"})
    with broker:
        on_it = Both(both.host, both.directory, broker.bootstrap)
        records = "--num-records 3 --record-size 9 --throughput 50"
        on_it(f"producer-perf-test $B --topic t {records} --transactional-id @", mask="(?s).+")
        on_it("console-consumer $B --topic t --group @ --from-beginning --max-messages 1")
        broker.stop()
    data, first = broker.log_dir, f"{0:020}"
    segment, damaged = f"{data}/t-0/{first}", tmp_path / f"{first}.log"
    damaged.write_bytes(Path(f"{segment}.log").read_bytes()[:-5])
    for line in f"""
        {segment}.log
        {segment}.log --deep-iteration
        {segment}.log --print-data-log --max-bytes 200
        {segment}.log --print-data-log --skip-record-metadata
        {segment}.log --value-decoder-class org.apache.kafka.tools.api.StringDecoder
        {segment}.index,{segment}.timeindex
        {segment}.index --verify-index-only
        {segment}.index --index-sanity-check
        {max(data.glob("t-0/*.snapshot"))}
        {data}/__consumer_offsets-0/{first}.log --offsets-decoder
        {data}/__transaction_state-0/{first}.log --transaction-log-decoder
        {data}/__cluster_metadata-0/{first}.log --cluster-metadata-decoder
        {data}/__cluster_metadata-0/{first}.log --cluster-metadata-decoder --skip-record-metadata
        {data}/bootstrap.checkpoint --cluster-metadata-decoder
        {data}/meta.properties
        {damaged}
    """.strip().splitlines():
        both(f"dump-log --files {line}")


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningCluster]:
    settings = {"replica.fetch.max.bytes": "1000", "auto.leader.rebalance.enable": "false"}
    with RunningCluster(tmp_path_factory.mktemp("nodes"), settings=settings, dynamic=True) as found:
        yield found


def test_reassignments_and_elections(both: Both, cluster: RunningCluster, tmp_path: Path) -> None:
    both = Both(both.host, both.directory, cluster[0].bootstrap)

    def plan(**fields: object) -> str:
        for side in ("jvm0", "mini"):
            entries = [{"topic": side, "partition": 0, **fields}]
            (tmp_path / side).write_text(json.dumps({"partitions": entries, "topics": entries}))
        return f"reassign-partitions --reassignment-json-file {tmp_path}/@"

    both("topics $B --create --topic @ --replica-assignment 1:2,1:2")
    load = "--num-records 30 --record-size 70000 --key-distribution range --record-key-range 1"
    both(f"producer-perf-test $B --topic @ --throughput -1 {load}", mask="(?s).+")
    both.each(plan(replicas=[9]), "--execute\n--list\n--verify --throttle 1")
    both.each(plan(replicas=[0]), "--verify\n--cancel")
    both.each(
        f"reassign-partitions --generate --topics-to-move-json-file {tmp_path}/@",
        "--broker-list 1,2\n--broker-list 1,1\n--disable-rack-aware",
        mask=r'[12],[12](?=\],"log_dirs":\["any")',  # Kafka's proposal is random.
    )
    both.each(plan(replicas=[1], partition=7), "--execute")
    both.each(plan(replicas=[1], topic="absent"), "--execute\n--verify --preserve-throttles")
    both.each(plan(replicas=[2, 1]), "--execute --disallow-replication-factor-change\n--verify")
    both.each(
        "leader-election",
        f"""
        --election-type preferred --path-to-json-file {tmp_path}/@
        --election-type PREFERRED --topic @ --partition 1
        --election-type unclean --topic @ --partition 0
        --election-type preferred --all-topic-partitions
        --election-type preferred --topic @ --partition 7
        --election-type preferred --topic absent --partition 0
        --election-type preferred --topic @
        --election-type preferred
        --election-type best --all-topic-partitions
        """,
    )
    slow = plan(replicas=[2, 0])
    both.each(slow, "--execute --additional --throttle 1\n--execute\n--verify")
    both("configs $B --describe --topic @")
    assert "adding: 0" in both("reassign-partitions $B --list").out
    both(f"reassign-partitions --bootstrap-controller {cluster[0].controller_address} --list")
    both.each(slow, "--cancel --preserve-throttles\n--verify")
    both("configs $B --describe --topic @")
    both("reassign-partitions $B --list")
    stay = plan(replicas=[2, 1], log_dirs=[str(cluster[2].log_dir), "any"])
    both.each(stay, "--execute --replica-alter-log-dirs-throttle 9999\n--verify\n--cancel")
    both.each(plan(replicas=[2, 0], log_dirs=["/elsewhere", "/elsewhere"]), "--verify")


def test_metadata_quorum(both: Both, cluster: RunningCluster) -> None:
    moving = r"(?<=  )-?\d+$|(?<=\t)-?\d+( ms ago)? *(?=\t)"
    both("metadata-quorum $B describe --status", mask=moving)  # This quorum is static.
    both = Both(both.host, both.directory, cluster[0].bootstrap)
    node = cluster.others(cluster.controller())[0]
    remove = f"remove-controller -i {node.node_id} -d"
    both.each(
        "metadata-quorum",
        f"""
        describe --status
        describe --replication
        describe --replication --human-readable
        describe --status --human-readable
        describe
        add-controller
        --command-config {node.properties_file} add-controller --dry-run
        --command-config {node.properties_file} add-controller
        {remove} {node.directory_id} --dry-run --unregister
        {remove} {cluster.cluster_id}
        {remove} nonsense
        """,
        mask=moving,
    )
    controller = f"--bootstrap-controller {node.controller_address}"
    both(f"metadata-quorum {controller} describe --status", mask=moving)
    snapshot = min(node.log_dir.glob("__cluster_metadata-0/*.checkpoint"))
    both(f"dump-log --cluster-metadata-decoder --files {snapshot}")
