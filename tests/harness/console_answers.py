"""Copies the measured answers to which scenes link into the console. `make answers` runs it."""

import json

from harness.project_files import ROOT
from minikafka.console.what_if.runner import ANSWERS
from minikafka.console.what_if.scenes import SCENES
from minikafka.experiments.answer import SequenceDiagram
from minikafka.experiments.catalogue import EXPERIMENTS
from minikafka.experiments.report.page import Heading, page_of
from minikafka.experiments.results import Result, load_results


def _answer(result: Result) -> dict[str, object]:
    """Return the text and the diagrams of a page, up to its first heading."""
    page = page_of(result)
    blocks: list[object] = []
    for block in page.blocks:
        if isinstance(block, Heading):
            break
        if isinstance(block, SequenceDiagram):
            blocks.append({"title": block.title, "messages": list(block.table.rows)})
        elif isinstance(block, str):
            blocks.append(block.replace("`", ""))
    origin = (
        f"These results were recorded in an experiment with minikafka {result.run.version}, and "
        f"not in your cluster. To record them again, run: minikafka bench run {page.name}"
    )
    question, summary = page.title.replace("`", ""), page.summary.replace("`", "")
    return {"question": question, "summary": summary, "blocks": [*blocks, origin]}


def generated() -> str:
    results = load_results(EXPERIMENTS, ROOT / "docs/answers/runs")
    stored = {each.experiment.name: each for each in results}
    linked = {name: stored[name] for scene in SCENES.values() for name in scene.answer_links}
    return json.dumps({name: _answer(result) for name, result in linked.items()}) + "\n"


if __name__ == "__main__":
    ANSWERS.write_text(generated(), encoding="utf-8")
