"""Incidents and healthy periods for `promtool test rules`, which checks all alerts in each.

Each series has one value per minute: `5x9` is ten times 5, `0+2x9` counts up, and `_` is a gap.
"""

import json
import subprocess
from collections.abc import Callable
from pathlib import Path

import minikafka.server.metrics
from minikafka.cli.main import main

RULES = Path(minikafka.server.metrics.__file__).with_name("files") / "alerts.yml"

Series = dict[str, str]
Case = dict[str, object]


def series(name: str, **usual: object) -> Callable[..., Series]:
    def with_values(values: str, **own: object) -> Series:
        labels = {"kafka_cluster": "a", "instance": "n1"} | usual | own
        text = ",".join(f'{key}="{value}"' for key, value in labels.items())
        return {"series": f"{name}{{{text}}}", "values": values}

    return with_values


def _case(name: str, inputs: tuple[Series, ...], queries: list[tuple[int, str, list[str]]]) -> Case:
    tests = [
        {
            "expr": f"group by (alertname) ({query})",
            "eval_time": f"{minute}m",
            "exp_samples": [{"labels": f'{{alertname="{each}"}}', "value": 1} for each in alerts],
        }
        for minute, query, alerts in queries
    ]
    return {"name": name, "interval": "1m", "input_series": inputs, "promql_expr_test": tests}


_NOW = 'ALERTS{alertstate="firing"}'
_EVER = f"count_over_time({_NOW}[1w])"


def fires(alert: str, minutes: tuple[int, int, int], name: str, *inputs: Series) -> Case:
    """Expect only `alert`. At the three `minutes`, it is yet to fire, firing and resolved."""
    before, during, after = minutes
    queries = [(before, _EVER, []), (during, _NOW, [alert]), (after, _NOW, [])]
    return _case(name, inputs, [*queries, (after, _EVER, [alert])])


def silent(minutes: int, name: str, *inputs: Series) -> Case:
    return _case(name, inputs, [(minutes, _EVER, [])])


up = series("up")
state = series("kafka_server_kafkaserver_brokerstate")
started = series("process_start_time_seconds")
blocked = series("minikafka_event_loop_unresponsive_seconds")
idle = series("kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent")
exception = series("minikafka_last_unexpected_exception_timestamp_seconds")
unapplied = series("minikafka_dynamic_configs_unapplied")
active = series("kafka_controller_kafkacontroller_activecontrollercount")
unclean = series("kafka_controller_controllerstats_uncleanleaderelections_total")
role = series("kafka_server_raftmetrics_current_state")
quorum_leader = series("kafka_server_raftmetrics_current_leader")
metadata_end = series("kafka_server_raftmetrics_log_end_offset")
metadata_committed = series("kafka_server_raftmetrics_high_watermark")
failed = series("kafka_server_socket_server_metrics_failed_authentication_total")
successful = series("kafka_server_socket_server_metrics_successful_authentication_total")
_ON_LEADER = {"instance": "n3", "topic": "t", "partition": 0}
leader = series("kafka_topic_partition_leader", **_ON_LEADER)
start = series("kafka_topic_partition_oldest_offset", **_ON_LEADER)
end = series("kafka_topic_partition_current_offset", **_ON_LEADER)
records_end = series("minikafka_partition_records_end_offset", **_ON_LEADER)
lost_offsets = series("minikafka_log_lost_offsets", **_ON_LEADER)
overtaken = series("minikafka_overtaken_fetches_total", instance="n3", topic="t")
_GROUP = {"consumergroup": "g", "topic": "t"}
members = series("kafka_consumergroup_members", consumergroup="g")
commit = series("kafka_consumergroup_current_offset", partition=0, **_GROUP)
unsubscribed = series("minikafka_consumergroup_unsubscribed", **_GROUP)
commit_sum = series("kafka_consumergroup_current_offset_sum", **_GROUP)
lag = series("kafka_consumergroup_lag", partition=0, **_GROUP)
lag_sum = series("kafka_consumergroup_lag_sum", **_GROUP)
lag_ms = series("kafka_consumer_lag_millis", **_GROUP)
lost = series("minikafka_consumergroup_lost_records", **_GROUP)
_QUEUE = {"instance": "n2", "sharegroup": "g", "topic": "t", "partition": 0}
backlog = series("kafka_sharegroup_lag", **_QUEUE)
lost_jobs = series("minikafka_sharegroup_lost_records", **_QUEUE)
finished = series("minikafka_sharegroup_finished_offsets", **_QUEUE)


def group(counts: str, commits: str, lags: str, **own: object) -> tuple[Series, ...]:
    """Return the series of a group that reads one partition."""
    return (
        members(counts, **own),
        commit(commits, **own),
        commit_sum(commits, **own),
        lag(lags, **own),
        lag_sum(lags, **own),
    )


NODES = [
    fires("KafkaNodeHangs", (2, 5, 15), "a hang", blocked("0x2 30+60x10 0"), state("3x15")),
    silent(9, "a long recovery", blocked("0+60x5 0x3"), state("2x5 3x3")),
    fires("KafkaNodeRestarting", (3, 6, 70), "crashes", started("0+60x5 300x70")),
    fires("KafkaUnexpectedException", (2, 30, 65), "then a restart", exception("0x2 170 0x70")),
    *(
        fires("KafkaConfigsUnapplied", (3, 8, 12), each, unapplied("1x9 0x5", reason=each))
        for each in ("dropped", "suspended", "failed", "unresolved")
    ),
    fires("KafkaNodeSaturated", (9, 11, 15), "a partial scrape", idle("0x5 stale 0x5 1x5")),
    fires("KafkaSegmentsLost", (1, 5, 15), "until dismissed", lost_offsets("_ _ 942x8 stale")),
    fires(
        "KafkaUncleanElection", (1, 3, 15), "at startup", unclean("_ _ 1x15"), started("_ _ 90x15")
    ),
    fires("KafkaLeaderWithoutLog", (3, 7, 12), "no log", leader("3x15"), end("_x9 0x5")),
    fires("KafkaNotOneActiveController", (1, 5, 9), "only brokers", quorum_leader("1 1 -1x5 1x3")),
    fires(
        "KafkaControllerWithoutVote",
        (9, 12, 20),
        "a new disk",
        active("0x20"),
        active("1x20", instance="n2"),
        role("1x14 stale", current_state="observer"),
    ),
    fires(
        "KafkaControllerWithoutVote",
        (9, 16, 22),
        "a voter that stays behind",
        active("0x25"),
        active("1x25", instance="n2"),
        metadata_end("0x19 2000+100x5"),
        metadata_committed("0+100x25", instance="n2"),
    ),
    silent(20, "a broker is an observer", role("1x20", current_state="observer")),
    silent(
        9,
        "two clusters",
        active("1x9"),
        active("0x9", instance="n2"),
        active("1x9", kafka_cluster="b"),
    ),
    fires(
        "KafkaAuthenticationsFailing",
        (4, 9, 20),
        "nearly all fail",
        failed("0+30x10 300x10"),
        successful("0+1x20"),
    ),
    silent(20, "one client of many fails", failed("0+30x20"), successful("0+30x20")),
    silent(20, "a mistyped password", failed("0 1 3x20"), successful("0x20")),
    silent(
        30,
        "a rolling restart",
        up("1x4 0 1x25"),
        started("0x4 stale 330x25"),
        state("3x4 stale 2 3x24"),
        unclean("0x4 stale 0x25"),
        active("1x4 stale 0x25"),
        active("0x4 1x26", instance="n2"),
        role("_x6 1 stale", current_state="unattached"),
        *group("1x4 stale", "0+9x4 stale", "9x4 stale"),
        *group("_x5 1x25", "_x5 36+9x25", "_x5 9x25", instance="n2"),
    ),
]

PROGRESS = [
    fires(
        "KafkaGroupStuck", (9, 15, 21), "a small lag", *group("1x25", "1x20 900x4", "899x20 0x4")
    ),
    fires(
        "KafkaGroupStuck",
        (9, 15, 21),
        "a member that keeps crashing",
        *group("1 0 0 " * 8, "1x20 9x4", "8x20 0x4"),
    ),
    fires(
        "KafkaGroupStuck",
        (15, 22, 27),
        "one partition stops",
        *group("1x30", "0+9x30", "9x30"),
        commit("0x25 99x4", partition=1),
        lag("0x5 5+5x19 0x4", partition=1),
    ),
    fires(
        "KafkaGroupAbandoned",
        (1559, 1561, 1572),
        "the coordinator moves",
        *group("0x700 stale", "1x700 stale", "899x700 stale"),
        *group("_x703 0x870", "_x703 1x865 900x4", "_x703 899x865 0x4", instance="n2"),
    ),
    fires(
        "KafkaQueueStuck",
        (9, 15, 21),
        "stuck workers",
        members("2x25"),
        finished("1x20 5x4"),
        backlog("50x25"),
    ),
    fires(
        "KafkaQueueAbandoned",
        (1559, 1561, 1567),
        "no worker",
        members("0x1570"),
        finished("1x1565 5x4"),
        backlog("50000x1570"),
    ),
    silent(30, "a slow queue", members("2x30"), finished("0+1x30"), backlog("50+9x30")),
    fires(
        "KafkaGroupBehind",
        (9, 15, 22),
        "a slow consumer with assigned partitions",
        *group("0x25", "0+9x25", "5000+500x20 0x4"),
        lag_ms("90000x25"),
    ),
    silent(
        1600,
        "a nightly job",
        *group(
            "0x1434 1x65 0x100",
            "0x1439 0+2500x60 150000x100",
            "0+100x1439 144000-2400x60 100+100x100",
        ),
        lag_ms("0+60000x1439 86400000-1440000x60 0+60000x100"),
    ),
    silent(30, "one commit a minute", *group("1x30", "0+6000x30", "5900x30"), lag_ms("59000x30")),
    silent(30, "a small, growing lag", *group("1x30", "0+500x30", "11+9x30"), lag_ms("900x30")),
    silent(40, "a rare burst", *group("1x40", "5x31 9x8", "0x29 4 4 0x8")),
    silent(30, "one marker", *group("1x30", "5x30", "1x30"), records_end("_x15 5x15")),
    fires(
        "KafkaGroupStuck",
        (9, 15, 21),
        "the last record, while the leader moves",
        *group("1x25", "5x20 6x4", "1x20 0x4"),
        records_end("6x7 stale"),
        records_end("_x10 6x15", instance="n2"),
    ),
    silent(
        30,
        "an aborted tail",
        *group("1x30", "5x30", "4000x30"),
        lag_ms("0+60000x30"),
        records_end("_ 5x30"),
    ),
    fires(
        "KafkaGroupStuck",
        (9, 15, 21),
        "a record before an aborted tail",
        *group("1x25", "4x20 5x4", "41x20 40x4"),
        records_end("5x25"),
    ),
    fires(
        "KafkaGroupStuck",
        (9, 15, 27),
        "another topic is unsubscribed",
        *group("1x30", "4x20 stale", "9+9x20 stale"),
        unsubscribed("1x30", topic="other"),
    ),
    fires(
        "KafkaGroupAbandoned",
        (1559, 1561, 1572),
        "an unsubscribed topic, until its offsets are deleted",
        *group("1x1575", "4x1565 stale", "9+9x1565 stale"),
        lag_ms("0+60000x1565 stale"),
        unsubscribed("1x1565 stale"),
    ),
]

LOSSES = [
    fires(
        "KafkaGroupLostRecords",
        (4, 60, 70),
        "a stopped group resumes",
        members("0x5 1x65"),
        commit("0x5 9000x65"),
        start("0x4 6103x65"),
        lost("0x4 6103 0x65"),
    ),
    fires(
        "KafkaGroupLostRecords",
        (4, 60, 70),
        "a member resumes between two scrapes",
        members("1x70"),
        commit("0x4 9000x65"),
        start("0x4 6103x65"),
        lost("0x70"),
        overtaken("0x4 1x65"),
    ),
    fires(
        "KafkaGroupLostRecords",
        (5, 9, 75),
        "a member does not commit",
        members("1x75"),
        commit("0x9 9000x65"),
        start("0x4 6103x70"),
        lost("0x4 6103x4 0x65"),
    ),
    silent(
        15,
        "a late commit of deleted records",
        members("1x15"),
        commit("0x5 9000x9"),
        start("0x4 6103x10"),
        lost("0x4 6103 0x9"),
        overtaken("0x15"),
    ),
    silent(
        9, "another group is overtaken", commit("90x9"), start("0x4 60x4"), overtaken("0x4 1x4")
    ),
    silent(
        9,
        "retention deletes the last marker of each partition",
        lost("3x9"),
        *(commit("5x9", partition=index) for index in range(3)),
        *(start("6x9", partition=index) for index in range(3)),
    ),
    silent(
        99,
        "retention deletes an aborted tail, the leader restarts, and the groups resume",
        members("0x90 1x9"),
        commit("5x90 60x9"),
        commit("5x90 60x9", consumergroup="other"),
        finished("5x90 60x9"),
        start("0x4 50x4 stale 50x90"),
        end("50x9 stale 50x70 60x20"),
        records_end("5x9 stale 50x70 60x20"),
        lost("0x4 45x85 0x9"),
        lost_jobs("0x4 45x85 0x9"),
        overtaken("0x90 1x9"),
    ),
    *(
        fires(
            alert,
            (9, 12, 80),
            "retention deletes an aborted tail, and then newer records",
            position("5x14 60x65"),
            start("0x4 50x4 60x70"),
            end("50x6 60x75"),
            records_end("5x6 59x75"),
            loss("0x4 45x4 55x4 0x65"),
        )
        for alert, position, loss in (
            ("KafkaGroupLostRecords", commit, lost),
            ("KafkaQueueLostRecords", finished, lost_jobs),
        )
    ),
    fires("KafkaQueueLostRecords", (4, 60, 70), "a queue resumes", lost_jobs("1x4 80 0x65")),
    fires("KafkaGroupBeyondEnd", (4, 9, 12), "a restore", commit("90x10 0x4"), end("90x4 40x10")),
    silent(20, "the leader is scraped first", commit("50+100x20"), end("0+100x20")),
]


without_commit = series("minikafka_consumergroup_records_without_commit", **_GROUP)
_STOPPED = "KafkaGroupNotRunning"

MUST_RUN = [
    fires(
        _STOPPED,
        (9, 11, 16),
        "a service dies, and is started again",
        *group("1x4 0x10 1x4", "0+9x4 36x10 200x4", "5+9x15 0x4"),
    ),
    fires(
        _STOPPED,
        (9, 11, 16),
        "the workers of a queue die",
        members("1x4 0x10 1x4"),
        finished("0+9x4 36x10 200x4"),
        backlog("5+9x15 0x4"),
    ),
    fires(
        _STOPPED,
        (5, 9, 13),
        "records arrive only in a partition without a commit",
        *group("1x4 0x6 1x4", "7x16", "0x16"),
        without_commit("_x5 1+1x6 stale"),
    ),
    fires(
        _STOPPED,
        (1, 8, 13),
        "the coordinator of a stopped group moves",
        *group("1 0x4 stale", "7x5 stale", "9x5 stale"),
        *group("_x7 0x4 1x4", "_x7 7x4 16x4", "_x7 9x4 0x4", instance="n2"),
    ),
    silent(20, "a rebalance and a restart", *group("2x6 1 0 0 2x10", "7x9 8+1x10", "9x20")),
    silent(20, "a stopped group has nothing to read", *group("0x20", "7x20", "0x20")),
    silent(20, "only a marker is left", *group("0x20", "7x20", "1x20"), records_end("7x20")),
    silent(20, "a consumer assigns its partitions", *group("0x20", "0+9x20", "9x20")),
    silent(20, "a member has not committed yet", members("1x20")),
    silent(
        20,
        "another group is stopped",
        members("1x20"),
        *group("0x20", "7x20", "9x20", consumergroup="other"),
    ),
    silent(
        20,
        "the coordinator is not scraped for five minutes",
        *group("1x5 stale _x4 1x9", "0+9x5 stale _x4 99+9x9", "9x5 stale _x4 9x9"),
    ),
    fires("KafkaGroupMissing", (4, 6, 10), "a group does not exist yet", members("_x9 1x4")),
    fires("KafkaGroupMissing", (9, 13, 16), "a group never commits", members("1x4 0x9 1x4")),
]
_ODD_NAME = '{{ $x }} $1 .* "a\\b": #\'\n\té😀'


def check_must_run(directory: Path) -> None:
    """Check the rules that `minikafka monitoring --must-run` writes."""
    stopped = group(
        "0x9", "7x9", "9x9", consumergroup=json.dumps(_ODD_NAME, ensure_ascii=False)[1:-1]
    )
    odd = _case("a name stays text", stopped, [(9, _EVER, [_STOPPED])])
    for name, cases in (("g", MUST_RUN), (_ODD_NAME, [odd])):
        folder = directory / f"must-run-{len(cases)}"
        assert main(["monitoring", str(folder), "--must-run", name, "--must-run", name]) == 0
        _check(folder / "alerts.yml", cases, folder)


def check_timelines(directory: Path) -> None:
    _check(RULES, NODES + PROGRESS + LOSSES, directory)
    check_must_run(directory)


def _check(rules: Path, cases: list[Case], directory: Path) -> None:
    path = directory / "timelines.json"
    text = json.dumps({"rule_files": [str(rules)], "tests": cases}, ensure_ascii=False)
    path.write_text(text, encoding="utf-8")
    subprocess.run(["promtool", "test", "rules", str(path)], check=True)
