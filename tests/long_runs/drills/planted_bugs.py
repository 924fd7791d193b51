"""Each incident finds a planted bug, and accuses no service without one."""

import shlex
import time

import pytest
from harness import guides
from harness.brokers.broker import free_port
from testing.drills import (
    BUGS,
    PRODUCER,
    PRODUCER_BUGS,
    SERVICE,
    SINK,
    SINK_BUGS,
    Store,
    arguments,
    drill,
    drill_producer,
)
from testing.projects import reader

from long_runs.drills.postgresql import installed_driver, running_server
from minikafka.testing.drill.engine import run_case
from minikafka.testing.drill.incidents import DEPENDENCIES, INCIDENTS, OUTAGES
from minikafka.testing.drill.plan import Plan

GUIDE = "testing/drill.md"
PRODUCERS_GUIDE = "testing/drill-producers.md"


@pytest.mark.parametrize(("incident", "trait", "kind"), BUGS)
def test_a_bug_is_found(kafka_cluster, tmp_path, incident, trait, kind):
    verdict = drill(kafka_cluster, tmp_path, incident, trait, once=kind == "repeated", timeout=20)
    assert verdict.kind == kind, "\n".join(verdict.report())
    assert verdict.stops_drill == (incident == "calm")


def test_the_service_without_a_bug_passes(kafka_drill, kafka, tmp_path):
    options = {"key": lambda n: n // 3, "ordered": True, "include": "all"}
    kafka_drill(SERVICE, **arguments(kafka, tmp_path), **options)


@pytest.fixture
def store():
    with Store() as store:
        yield store


@pytest.mark.parametrize(("incident", "trait", "kind"), SINK_BUGS)
def test_a_bug_of_a_sink_is_found(kafka_cluster, store, incident, trait, kind):
    verdict = store.drill(kafka_cluster, incident, trait, once=kind == "repeated", timeout=20)
    assert (verdict.kind, verdict.stops_drill) == (kind, False), "\n".join(verdict.report())


@pytest.mark.parametrize(
    ("incident", "trait"),
    [
        ("dependency_down", "retries"),
        ("stop_in_dependency_down", "retries"),
        ("lost_reply", "retries"),
        ("crash_after_commit", "two_groups"),
        ("scale_out", "two_groups"),
    ],
)
def test_a_sink_without_a_bug_passes(kafka_cluster, store, incident, trait):
    kafka_cluster.create_topic("priced", 2)
    # A static member stays for 45 seconds, unless the drill removes it.
    env = {"STORE": "{db.host}:{db.port}", "STATIC_ID": "sink-{drill.instance}"}
    verdict = store.drill(kafka_cluster, incident, trait, env=env, timeout=20)
    assert verdict.verdict == "passed", "\n".join(verdict.report())


@pytest.mark.parametrize("incident", ["dependency_down", "lost_reply"])
def test_a_consumer_that_dies_gets_a_remark(kafka_cluster, store, incident):
    verdict = store.drill(kafka_cluster, incident, "dies_quietly")
    assert verdict.verdict == "passed", "\n".join(verdict.report())
    assert "neither caught up nor exited" in verdict.remarks[0]


def test_a_consumer_that_dies_at_a_refused_write_gets_a_remark(kafka_cluster, tmp_path):
    verdict = drill(kafka_cluster, tmp_path, "refused_write", "dies_quietly")
    assert verdict.verdict == "passed", "\n".join(verdict.report())
    assert "neither caught up nor exited" in verdict.remarks[-1]


def test_a_bypassed_proxy_is_not_a_pass(kafka_cluster, store):
    env = {"STORE": store.address, "UNUSED": "{db}"}
    verdict = store.drill(kafka_cluster, "dependency_down", "skips_resets", env=env)
    assert (verdict.kind, verdict.reason) == ("unreached", "the service never connected to {db}")


def test_an_outage_that_leaves_no_work_undone_is_not_a_pass(kafka_cluster, store):
    env = {"STORE": store.address, "CACHE": "{db}"}
    verdict = store.drill(kafka_cluster, "stop_in_dependency_down", "leisurely", env=env)
    assert (verdict.kind, "handled every record" in verdict.reason) == ("unreached", True)


def test_a_dependency_that_fails_by_itself_is_an_error(kafka_cluster, store):
    def results():
        if store.added:
            store.server_close()
        return [*store.added]

    verdict = store.drill(kafka_cluster, "tombstone", results=results, timeout=20)
    assert (verdict.kind, store.address in verdict.reason) == ("error", True)


def test_instances_with_one_static_id_are_not_judged(kafka_cluster, store):
    env = {"STORE": "{db}", "STATIC_ID": "sink"}
    verdict = store.drill(kafka_cluster, "scale_out", "commits_on_revoke", env=env)
    assert (verdict.kind, "{drill.instance}" in verdict.reason) == ("unreached", True)


@pytest.mark.parametrize(
    ("incident", "begin", "end"),
    [
        ("crash_in_outage", "stays down", "is killed"),
        ("refused_write", "is refused", "allowed again"),
        ("dependency_down", "outage begins", "outage ends"),
    ],
)
def test_an_outage_can_outlast_the_timeout(kafka_cluster, tmp_path, incident, begin, end):
    verdict = drill(kafka_cluster, tmp_path, incident, outage_length="21s", timeout=20)
    assert verdict.verdict == "passed", "\n".join(verdict.report())
    begins, ends = (
        [float(line.split()[0]) for line in verdict.timeline if text in line]
        for text in (begin, end)
    )
    assert min(ended - began for began, ended in zip(begins, ends, strict=True)) > 20.5


def test_an_outage_of_a_given_length_outlasts_the_commit(kafka_cluster, store):
    options = {"outage_length": 7, "timeout": 15}
    verdict = store.drill(kafka_cluster, "dependency_down", "has_inbox", "gives_up", **options)
    assert (verdict.kind, verdict.reason.split(",")[0]) == ("lost", "after the reset of db")
    begins, ends = (float(line.split()[0]) for line in verdict.timeline[3:6:2])
    assert ends - begins > 6.5


def test_a_missing_result_gets_twice_the_outage_length_more(kafka_cluster, tmp_path):
    options = {"outage_length": 3, "timeout": 15}
    verdict = drill(kafka_cluster, tmp_path, "tombstone", "needs_value", **options)
    assert "no progress for 21 s" in verdict.reason


@pytest.mark.parametrize(("length", "kind"), [(None, ""), (10, "lost")])
def test_an_outage_outlasts_a_shutdowns_deadline_on_request(kafka_cluster, tmp_path, length, kind):
    options = {"outage_length": length, "timeout": 15}
    assert drill(kafka_cluster, tmp_path, "stop_in_outage", "stop_deadline", **options).kind == kind


def test_the_grace_period_counts_from_sigterm_and_ends_the_outage(kafka_cluster, tmp_path):
    verdict = drill(kafka_cluster, tmp_path, "stop_in_outage", outage_length="1h", timeout=15)
    assert verdict.remarks == ["the service was killed 15 s after SIGTERM"]
    events = [line.partition(" s  ")[2] for line in verdict.timeline]
    at = events.index("the service gets SIGTERM")
    assert events[at + 1 : at + 3] == [
        "the service is killed, because it has not stopped",
        "the outage ends",
    ]


def test_a_stop_does_not_reach_a_service_that_only_greets_the_proxy(kafka_cluster, store, tmp_path):
    greet = "import socket; socket.create_connection(('{db.host}', {db.port}))"
    command = [
        "sh",
        "-c",
        'test -e greeted || "$1" -c "$0"; touch greeted; exec "$@"',
        greet,
        *SINK,
    ]
    late = []

    def results():
        """Show each result so late that work is undone at the end of every outage."""
        late.append((time.monotonic(), [*store.added]))
        return next((seen for at, seen in reversed(late) if at < time.monotonic() - 2), [])

    options = {"env": {"STORE": store.address}, "results": results, "cwd": tmp_path}
    verdict = run_case(
        kafka_cluster, Plan(command, **store.arguments() | options), "dependency_down"
    )
    assert verdict.kind == "unreached"
    assert "did not use its proxy during the stop of db" in verdict.reason


def test_lost_replies_that_meet_no_write_get_a_remark(kafka_cluster, store):
    assert store.drill(kafka_cluster, "lost_reply").remarks == []
    kafka_cluster.reset()
    # Eight requests come before each write. A retry could finish before the drill looks.
    verdict = store.drill(kafka_cluster, "lost_reply", "chatters", "exits_at_reset")
    assert "none may have belonged to a write" in verdict.remarks[-1]


def test_a_failure_has_no_remark_that_the_lost_replies_met_no_write(kafka_cluster, store):
    def results():
        return store.added[:8]  # Only the records of the calm beginning.

    verdict = store.drill(kafka_cluster, "lost_reply", results=results, timeout=15)
    assert (verdict.kind, verdict.stops_drill) == ("lost", False)
    assert "belonged to a write" not in "".join(verdict.remarks)


def test_an_instance_that_crashes_in_a_scale_out_shows_its_output(kafka_cluster, store):
    verdict = store.drill(kafka_cluster, "scale_out", "crashes_on_revoke")
    assert (verdict.kind, "cannot flush" in "".join(verdict.output)) == ("unreached", True)


@pytest.mark.parametrize(("incident", "service", "kind"), PRODUCER_BUGS)
def test_a_bug_of_a_producer_is_found(kafka_cluster, tmp_path, store, incident, service, kind):
    options = {"once": kind == "repeated", "ordered": kind == "reordered", "timeout": 15}
    if INCIDENTS[incident].targets in (OUTAGES, DEPENDENCIES):
        options["dependencies"] = {"db": store.address}
    verdict = drill_producer(kafka_cluster, tmp_path, incident, service, **options)
    assert verdict.kind == kind, "\n".join(verdict.report())
    assert (verdict.stops_drill, bool(verdict.causes)) == (incident == "calm", True)


@pytest.mark.parametrize(
    ("incident", "service", "options"),
    [
        ("calm", "outbox awaits_pause", {"timeout": 30}),
        ("crash_in_outage", "endpoint", {"once": True, "ordered": True}),
        ("retry", "endpoint impatient", {"once": True, "ordered": True}),
        ("refused_write", "outbox", {"ordered": True}),
        ("stop_in_outage", "shipper", {}),
        ("stop_in_outage", "endpoint answers_early flushes_at_stop", {}),
        ("leader_lost", "endpoint", {}),
    ],
)
def test_a_producer_without_a_bug_passes(kafka_cluster, tmp_path, incident, service, options):
    verdict = drill_producer(kafka_cluster, tmp_path, incident, service, **options)
    assert verdict.verdict == "passed", "\n".join(verdict.report())


@pytest.mark.parametrize(
    ("service", "attempts", "kind"),
    [
        ("endpoint remembers_first", 1, ""),
        ("endpoint remembers_first", 4, "lost"),
        ("endpoint", 4, ""),
    ],
)
def test_only_a_sender_that_retries_finds_an_id_that_is_marked_too_early(
    kafka_cluster, tmp_path, service, attempts, kind
):
    verdict = drill_producer(
        kafka_cluster, tmp_path, "refused_write", service, attempts, timeout=20
    )
    assert verdict.kind == kind, "\n".join(verdict.report())
    assert ("marks a record as seen" in "".join(verdict.causes)) == bool(kind)


def test_abandoned_claims_are_among_the_causes(kafka_cluster, tmp_path):
    verdict = drill_producer(
        kafka_cluster, tmp_path, "crash_in_outage", "outbox claims", timeout=20
    )
    assert (verdict.kind, "claims outbox rows" in "".join(verdict.causes)) == ("lost", True)


def test_records_that_need_a_restart_get_a_remark(kafka_cluster, tmp_path):
    service = "endpoint no_retries spools"
    verdict = drill_producer(kafka_cluster, tmp_path, "retry", service, timeout=15)
    assert verdict.verdict == "passed", "\n".join(verdict.report())
    assert "arrived only after a restart" in verdict.remarks[0]


def follow(person, heading, page=GUIDE):
    """Run the commands of a section of the guide, and return the status of the last."""
    for block in (each for each in guides.blocks(page, heading) if each.language == "console"):
        text, *shown = block.text.replace("\\\n", "").splitlines()
        command = person.start(text.removeprefix("$ "))
        status = command.wait(timeout_s=400)
        assert guides.matches(shown, command.lines), "\n".join(command.lines)
    return status


def apply_fix(heading, service):
    fix = next(guides.blocks(GUIDE, heading)).text
    service.write_text(service.read_text().replace("consumer.sub", f"{fix}consumer.sub"))


def test_the_guide_shows_the_verdicts_before_and_after_its_fix(tmp_path):
    with reader(tmp_path) as person:
        person.write_files(GUIDE)
        assert follow(person, "Read the verdict") == 1
        apply_fix("Fix the bug", tmp_path / "invoicer.py")
        assert follow(person, "Fix the bug") == follow(person, "Drill without Python") == 0


def test_the_guide_shows_the_verdicts_on_its_database_sink(tmp_path):
    with (
        running_server("shop") as address,
        reader(tmp_path, replace={"127.0.0.1:5432": address}) as person,
    ):
        person.write_files(GUIDE)
        person.run(f"export PYTHONPATH={installed_driver(tmp_path / 'packages')} PGUSER=postgres")
        assert follow(person, "Give the database outages") == 1
        apply_fix("Fix the sink", tmp_path / "biller.py")
        assert follow(person, "Fix the sink") == follow(person, "Drill a rolling deployment") == 0


def test_the_producers_guide_shows_the_verdicts_before_and_after_its_fix(tmp_path):
    with reader(tmp_path, replace={"8080": str(free_port())}) as person:
        person.write_files(PRODUCERS_GUIDE)
        assert follow(person, "Read the verdict", PRODUCERS_GUIDE) == 1
        fix, api = (
            next(guides.blocks(PRODUCERS_GUIDE, "Fix the bug")).text,
            tmp_path / "order_api.py",
        )
        api.write_text(api.read_text().replace("class Orders", f"{fix}class Orders"))
        assert follow(person, "Fix the bug", PRODUCERS_GUIDE) == 0
        assert follow(person, "Drill from pytest", PRODUCERS_GUIDE) == 0


def follow_recipe(person, heading, program, *words):
    """Run a section's command, in which `program` is the planted producer with these arguments."""
    script = person.directory / program
    script.write_text(f'#!/bin/sh\nexec {shlex.join([*PRODUCER, *words])} "$@"\n')
    script.chmod(0o755)
    command = person.start(next(guides.blocks(PRODUCERS_GUIDE, heading)).text)
    assert command.wait(timeout_s=500) == 0, "\n".join(command.lines)
    return "\n".join(command.lines)


def test_the_producers_guide_drills_a_relay(tmp_path):
    with (
        running_server("shop") as address,
        reader(tmp_path, replace={"127.0.0.1:5432": address}) as person,
    ):
        person.run(f"export PYTHONPATH={installed_driver(tmp_path / 'packages')} PGUSER=postgres")
        person.run(f"psql postgresql://{address}/shop -c 'CREATE TABLE outbox (order_id bigint)'")
        assert "9 passed, 0 failed" in follow_recipe(
            person, "Drill an outbox relay", "relay", "relay"
        )


@pytest.mark.parametrize(
    ("heading", "program", "words"),
    [
        ("Drill a log shipper", "shipper", ["shipper", "to_logs"]),
        ("Drill a batch job", "export-order", ["job"]),
    ],
)
def test_the_producers_guide_drills_a_shipper_and_a_job(tmp_path, heading, program, words):
    with reader(tmp_path) as person:
        output = follow_recipe(person, heading, program, *words)
    # On a busy machine, a job can start too late to meet the isolated leader of `leader_lost`.
    assert "6 passed, 0 failed" in output or "5 passed, 0 failed" in output
