"""Tests that reports reflect the stored results, even if those results contradict the answer."""

import math
import re
from base64 import b64decode
from dataclasses import replace
from itertools import count
from pathlib import Path
from xml.etree import ElementTree

import pytest
from harness.console_answers import generated

from minikafka.cli.main import main
from minikafka.console.what_if.runner import ANSWERS
from minikafka.experiments.answer import Bars, Claim, SequenceDiagram
from minikafka.experiments.catalogue import EXPERIMENTS
from minikafka.experiments.report.flame_graph import broker_stacks, flame_graph_svg
from minikafka.experiments.report.markdown import index_markdown, page_markdown
from minikafka.experiments.report.page import page_of
from minikafka.experiments.results import Result, load_results
from minikafka.experiments.table import Figure, Table, median_rows

DOCS = Path(__file__).parents[2] / "docs" / "answers"
STORED = {each.experiment.name: each for each in load_results(EXPERIMENTS, DOCS / "runs")}


def text_of(result: Result) -> str:
    return " ".join(page_markdown(page_of(result)).split())


def with_cells(result: Result, table: str, **cells: float) -> Result:
    rows = [{**row, **cells} for row in result.rows[table]]
    return replace(result, rows={**result.rows, table: rows})


@pytest.mark.parametrize("name", [each.name for each in EXPERIMENTS])
def test_committed_page_matches_the_page_generated_from_its_run(name: str) -> None:
    numbers = count(1)
    page = page_markdown(page_of(STORED[name]), lambda _: f"pictures/{name}-{next(numbers)}.svg")
    assert page == (DOCS / f"{name}.md").read_text(encoding="utf-8")
    assert len(list(DOCS.glob(f"pictures/{name}-*.svg"))) == next(numbers) - 1 > 0
    assert "n/a" not in page


def test_the_console_has_the_current_answers() -> None:
    assert ANSWERS.read_text(encoding="utf-8") == generated(), "see harness/console_answers.py"


def test_the_table_of_concepts_leads_to_every_answer() -> None:
    page = (DOCS.parent / "learning" / "README.md").read_text(encoding="utf-8")
    table = "".join(line for line in page.splitlines() if line.startswith("|"))
    assert [name for name in STORED if f"(../answers/{name}.md)" not in table] == []


def test_the_index_lists_all_answers() -> None:
    index = index_markdown([page_of(each) for each in STORED.values()])
    assert index == (DOCS / "README.md").read_text(encoding="utf-8")


def test_contradicted_claim_causes_a_warning_above_the_answer() -> None:
    text = text_of(with_cells(STORED["acks"], "loss", lost=7))
    notice = text.index("contradict the following claim")
    assert (
        text.index("contradict part of this answer")
        < notice
        < text.index("loses 7 records with acks=0")
    )
    assert (
        "CONTRADICTED: With acks=all and a minimum ISR of 2, no acknowledged records are lost. "
        "This run lost 14 records. The expected value is 0." in text
    )


@pytest.mark.parametrize(
    ("name", "cores", "warns"),
    [
        ("acks", 1.5, True),
        ("acks", 0.1, False),
        ("quorum", 1.5, False),
        ("controller", 1.5, False),
        ("failed-batch", 1.5, False),
    ],
)
def test_busy_machine_causes_a_warning_only_for_real_time_measurements(
    name: str, cores: float, warns: bool
) -> None:
    result = replace(STORED[name], run=replace(STORED[name].run, other_load_cores=cores))
    assert ("The machine was busy" in text_of(result)) == warns


@pytest.mark.parametrize("cores", [0.1, 1.5])
def test_busy_run_neither_confirms_nor_contradicts_a_claim(cores: float) -> None:
    result = with_cells(STORED["replication"], "cost", broker_cpu=1)
    result = replace(result, run=replace(result.run, other_load_cores=cores))
    is_quiet, text = cores < 1, text_of(result)
    assert bool(result.refuted()) == is_quiet
    assert ("CONTRADICTED" in text) == ("Confirmed" in text) == is_quiet


@pytest.mark.parametrize(("lost", "status"), [(None, 0), (7, 1)])
def test_busy_machine_does_not_turn_a_strict_failure_into_a_success(
    lost: int | None, status: int, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    result = STORED["acks"] if lost is None else with_cells(STORED["acks"], "loss", lost=lost)
    replace(result, run=replace(result.run, other_load_cores=1.5)).save(tmp_path)
    assert main(["bench", "report", "--strict", f"--results={tmp_path}"]) == status
    assert ("the machine was busy" in capsys.readouterr().err) == bool(status)


def test_unmeasured_figures_are_not_confirmed_or_charted(tmp_path: Path) -> None:
    with_cells(STORED["replication"], "cost", broker_cpu=math.nan).save(tmp_path)
    assert "NaN" not in (tmp_path / "replication.json").read_text()
    (result,) = load_results(EXPERIMENTS, tmp_path)
    assert "could measure only part" in page_of(result).summary
    assert "Not measured: Three replicas use more CPU than one replica." in text_of(result)
    assert "They used n/a times as much." in text_of(result)
    chart = "![Total CPU time of all brokers]"
    assert chart in page_markdown(page_of(STORED["replication"]), lambda _: "picture")
    assert chart not in page_markdown(page_of(result), lambda _: "picture")


def test_stored_values_are_displayed_with_their_labels() -> None:
    result = STORED["who-assigns"]
    assert "you get [0, 1]" in result.tables()[1].distinct("message")
    blocks = page_of(result).blocks
    tables = [each for each in blocks if isinstance(each, Table)]
    diagrams = [each.table for each in blocks if isinstance(each, SequenceDiagram)]
    assert diagrams == tables
    assert "assigned partitions [0, 1]" in tables[1].distinct("message")


@pytest.mark.slow
def test_the_html_page_is_self_contained(tmp_path: Path) -> None:
    keys = STORED["null-keys"]
    replace(keys, run=replace(keys.run, bootstrap="<script>")).save(tmp_path)
    STORED["failed-batch"].save(tmp_path)
    with_cells(STORED["leader-balance"], "leaders", busiest=30).save(tmp_path)
    assert main(["bench", "report", "--strict", f"--results={tmp_path}"]) == 1
    page = (tmp_path / "report.html").read_text(encoding="utf-8")
    assert "<script>" not in page
    assert {link[0] for link in re.findall(r'href="(.*?)"', page)} == {"#"}
    sources = re.findall(r'src="data:image/svg\+xml;base64,(.*?)"', page)
    assert len(sources) == page.count("src=") == 4
    labels = {
        text for each in sources for text in ElementTree.fromstring(b64decode(each)).itertext()
    }
    assert {"time (s)", "records per batch", "B: MESSAGE_TOO_LARGE"} <= labels


def test_an_exported_chart_names_its_subject_and_keeps_the_warning(tmp_path: Path) -> None:
    keys = STORED["null-keys"]
    replace(keys, run=replace(keys.run, bootstrap="$a_$:9092", other_load_cores=1.5)).save(tmp_path)
    assert main(["bench", "report", f"--results={tmp_path}", f"--markdown={tmp_path}"]) == 0
    picture = ElementTree.parse(tmp_path / "pictures/null-keys-1.svg").getroot()
    text = " ".join("".join(picture.itertext()).split())
    assert "The experiment null-keys measured the cluster at $a_$:9092" in text
    assert keys.run.machine in text
    assert "The machine was busy: other programs used 1.5 cores." in text


def test_a_chart_names_only_its_own_measurement() -> None:
    captions = [each.caption for each in page_of(STORED["acks"]).blocks if isinstance(each, Bars)]
    assert {("simulation" in each, "one machine" in each) for each in captions} == {
        (True, False),
        (False, True),
    }
    assert "busy" not in "".join(captions)


def test_a_chart_of_system_calls_is_not_attributed_to_the_broker() -> None:
    charts = [each for each in page_of(STORED["zero-copy"]).blocks if isinstance(each, Bars)]
    assert {"minikafka" in each.caption for each in charts} == {False}


@pytest.mark.parametrize("content", ["", "[]", '{"run": {}, "rows": {}}'])
def test_damaged_result_file_is_reported_with_the_command_to_rerun(
    content: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "acks.json").write_text(content)
    assert main(["bench", "report", f"--results={tmp_path}"]) == 1
    assert "run `minikafka bench run acks` again" in capsys.readouterr().err


def test_flame_graph_omits_the_start_and_imports() -> None:
    loop = "tid:7;main.py:main:1;runners.py:Runner.run:86"
    stacks = broker_stacks(
        "broker-1",
        "tid:7;main.py:main:1 50\n"
        f"{loop};<frozen importlib._bootstrap>:load:1 50\n"
        f"{loop} 1\n{loop};a.py:serve:1 1\n{loop};a.py:serve:2;a.py:<lambda>:2 2\n",
    )
    graph = ElementTree.fromstring(flame_graph_svg("a load", stacks))
    assert {box[0].text: box[1].get("x") for box in graph.findall("{*}g")} == {
        "broker-1: 100.0%": "0.0",
        "event loop: C code, sockets, waiting for a core: 25.0%": "0.0",
        "serve (a.py): 75.0%": "350.0",
        "<lambda> (a.py): 50.0%": "700.0",
    }


def test_claim_bounds_are_inclusive() -> None:
    figures = (0.9, 1, 2, 2.1, math.nan)
    assert [Claim("", each, 1, 2).holds for each in figures] == [False, True, True, False, None]
    assert Claim("", False).holds is False


def test_figures_are_rounded_for_reading() -> None:
    figures = (1e6, 99.96, 12.34, 0.01234, 1e-9)
    assert [f"{Figure(each)}" for each in figures] == ["1,000,000", "100", "12.3", "0.012", "0"]


def test_rounds_are_merged_by_their_medians() -> None:
    rounds = [[{"codec": "lz4", "mb_s": each}] for each in (900, 10, 12)]
    assert median_rows(rounds) == [{"codec": "lz4", "mb_s": 12}]
