"""Runs Apache Kafka's integration tests, and exits with status 1 after an unexpected failure."""

import argparse
import re
import subprocess
import sys
import zlib
from pathlib import Path

from long_runs.upstream import jars
from long_runs.upstream.results import read_results
from long_runs.upstream.running import run_methods
from long_runs.upstream.verdict import EXPECTED, evaluate, parse_expectations, unknown_patterns


def say(text: str) -> None:
    sys.stdout.write(text + "\n")
    sys.stdout.flush()


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("patterns", nargs="*", default=[""], help="regular expressions for Class#method")
    add("--results", type=Path, help="the folder of the run; by default build/upstream/COMMIT")
    add("--lanes", type=int, default=6, help="the number of tests that run at the same time")
    add("--again", action="store_true", help="also run the methods that already have a result")
    add("--no-retry", action="store_true", help="do not repeat unexpected failures one at a time")
    add("--report", action="store_true", help="only report the results so far")
    add("--kafka", action="store_true", help="test Apache Kafka instead, as a control")
    return parser.parse_intermixed_args()


def default_folder(on_kafka: bool) -> Path:
    """Name the folder after the code under test, so that a run never resumes that of other code."""
    if on_kafka:
        return jars.BUILD / "apache-kafka"
    commit = subprocess.check_output(["git", "rev-parse", "--short", "HEAD"], text=True).strip()
    code = ["--", ":/minikafka", ":/clients", str(EXPECTED.parent), f":(exclude){EXPECTED}"]
    changes = subprocess.check_output(["git", "diff", "HEAD", *code])
    untracked = ["git", "ls-files", "--others", "--exclude-standard", *code]
    for name in subprocess.check_output(untracked, text=True).splitlines():
        changes += Path(name).read_bytes()
    return jars.BUILD / (f"{commit}-{zlib.crc32(changes):08x}" if changes else commit)


def main() -> int:
    options = parse_arguments()
    jars.prepare()
    signatures = jars.signatures()
    expectations = parse_expectations(EXPECTED.read_text())
    if unknown := unknown_patterns(list(signatures), expectations):
        sys.exit(f"{EXPECTED} lists tests that do not exist: {', '.join(unknown)}")
    matches = (name for each in options.patterns for name in signatures if re.search(each, name))
    methods = list(dict.fromkeys(matches))
    if not methods:
        sys.exit("No test method matches the patterns.")
    folder = (options.results or default_folder(options.kafka)).resolve()
    folder.mkdir(parents=True, exist_ok=True)

    def run(names: list[str], lanes: int) -> None:
        run_methods([signatures[n] for n in names], folder, lanes=lanes, on_kafka=options.kafka)

    if not options.report:
        earlier = {} if options.again else read_results(folder)
        remaining = evaluate(methods, earlier, expectations).not_run
        say(f"Running {len(remaining)} methods. Results and logs appear in {folder}.")
        run(remaining, options.lanes)
        unexpected = evaluate(methods, read_results(folder), expectations).unexpected
        # Load does not excuse a traceback, and another attempt would overwrite its log.
        crashed = {case.method for case in unexpected if case.status == "crashed"}
        failed = [case for case in unexpected if case.method not in crashed]
        if failed and not options.no_retry:
            # Many of Kafka's tests assume an idle machine.
            say("\n".join(f"Repeating alone: {case.name}: {case.detail[:400]}" for case in failed))
            run(sorted({case.method for case in failed}), lanes=1)
    verdict = evaluate(methods, read_results(folder), expectations)
    say(verdict.report())
    return 0 if verdict.is_success else 1


if __name__ == "__main__":
    sys.exit(main())
