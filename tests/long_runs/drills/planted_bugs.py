"""Each incident finds a planted bug, and accuses no service without one."""

import pytest
from harness import guides
from testing.drills import BUGS, SERVICE, SINK_BUGS, Store, arguments, drill
from testing.projects import reader

from long_runs.drills.postgresql import installed_driver, running_server

GUIDE = "testing/drill.md"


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


def follow(person, heading):
    """Run the commands of a section of the guide, and return the status of the last."""
    for block in (each for each in guides.blocks(GUIDE, heading) if each.language == "console"):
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
