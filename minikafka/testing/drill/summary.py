"""The lines with which both front ends end a drill."""

from collections import Counter
from collections.abc import Iterable, Sequence

from minikafka.testing.drill.incidents import INCIDENTS, OUTAGES
from minikafka.testing.drill.verdicts import REFERENCE, Verdict
from minikafka.text.wording import counted


def summary(
    verdicts: Sequence[Verdict], optional: Iterable[str], *, can_hinder_work: bool
) -> list[str]:
    """Count the verdicts on one service, and say what they leave untested.

    `optional` names the optional incidents that suit the service.
    """
    counts = Counter(each.verdict for each in verdicts)
    lines = [f"{counts['passed']} passed, {counts['failed']} failed, {counts['skipped']} skipped"]
    if unreached := [each.incident for each in verdicts if each.kind == "unreached"]:
        names = ", ".join(unreached)
        lines[0] += f"; {counted(len(unreached), 'incident')} did not reach the service: {names}"
    if not (can_hinder_work or any(each.stops_drill for each in verdicts)):
        lines.append(
            "Without outputs, nothing made the service's work fail. Pass `outages`, `dependencies` "
            f"or --dependency to interrupt its database: {REFERENCE}#dependencies"
        )
    outages = [
        each for each in verdicts if INCIDENTS[each.incident].targets is OUTAGES and each.has_run
    ]
    if outages and all(each.kind == "unreached" for each in outages):
        lines.append(
            "No outage reached the service, so nothing shows what it does when a dependency fails: "
            f"{REFERENCE}#dependencies"
        )
    tried = {each.incident for each in verdicts if each.has_run or each.kind == "unreached"}
    if left_out := [name for name in optional if name not in tried]:
        lines.append(f"Optional incidents that did not run: {', '.join(left_out)}")
    return lines
