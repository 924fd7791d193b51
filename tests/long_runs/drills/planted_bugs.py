"""Each incident finds a planted bug, and accuses no service without one."""

import pytest
from harness import guides
from testing.drills import BUGS, SERVICE, arguments, drill
from testing.projects import reader

GUIDE = "testing/drill.md"


@pytest.mark.parametrize(("incident", "trait", "kind"), BUGS)
def test_a_bug_is_found(kafka_cluster, tmp_path, incident, trait, kind):
    verdict = drill(kafka_cluster, tmp_path, incident, trait, once=kind == "repeated", timeout=20)
    assert verdict.kind == kind, "\n".join(verdict.report())
    assert verdict.stops_drill == (incident == "calm")


def test_the_service_without_a_bug_passes(kafka_drill, kafka, tmp_path):
    options = {"key": lambda n: n // 3, "ordered": True, "include": ["transactions"]}
    kafka_drill(SERVICE, **arguments(kafka, tmp_path), **options)


def test_the_guide_shows_the_verdicts_before_and_after_its_fix(tmp_path):
    def follow(heading):
        (block,) = (each for each in guides.blocks(GUIDE, heading) if each.language == "console")
        text, *shown = block.text.replace("\\\n", "").splitlines()
        command = person.start(text.removeprefix("$ "))
        status = command.wait(timeout_s=400)
        assert guides.matches(shown, command.lines), "\n".join(command.lines)
        return status

    with reader(tmp_path) as person:
        person.write_files(GUIDE)
        assert follow("Read the verdict") == 1
        fix, service = next(guides.blocks(GUIDE, "Fix the bug")).text, tmp_path / "invoicer.py"
        service.write_text(service.read_text().replace("consumer.sub", f"{fix}consumer.sub"))
        assert follow("Fix the bug") == follow("Drill without Python") == 0
