"""Disrupts the pods of container/kubernetes.yaml under load, and verifies every record.

    make kubernetes KUBECTL='kubectl --context test' IMAGE=registry.example.com/minikafka:dev

The run creates a namespace, claims seven volumes of the default storage class in all, and deletes
the namespace at its end. The exit status is 1 if a write fails, or if an acknowledged record is
lost, repeated or out of order. With `--probe /readyz`, replacing the volumes must fail in that way.

Pods are restarted and volumes are replaced, which takes 10 minutes. `make kubernetes` needs both
variables.
"""

import argparse
import shlex
import sys
import time
from functools import partial
from pathlib import Path

from long_runs.kubernetes.load import Load
from long_runs.kubernetes.namespace import Namespace, uses_default_context
from long_runs.kubernetes.steps import STEPS

MANIFEST = Path(__file__).parents[3] / "container/kubernetes.yaml"
_PROBE = "/readyz/in-sync"
_BACKLOG_COUNT = 24_000
"""The first records. They must outlast the throttle, which admits one fetch per quota window."""


def say(text: str) -> None:
    sys.stdout.write(text + "\n")
    sys.stdout.flush()


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m long_runs.kubernetes", description=__doc__)
    parser.add_argument("--kubectl", required=True, type=shlex.split, help="the kubectl command")
    parser.add_argument("--image", required=True, help="an image that the cluster can run")
    parser.add_argument("--probe", default=_PROBE, help="the path of the readiness probe")
    parser.add_argument("--steps", nargs="+", choices=STEPS, default=list(STEPS))
    options = parser.parse_args()
    if not options.kubectl or not options.image:
        parser.error("name the cluster and the image: KUBECTL='kubectl --context NAME' IMAGE=NAME")
    if uses_default_context(options.kubectl):
        parser.error("add --context or --kubeconfig to the kubectl command, to choose the cluster")
    return options


def manifest(image: str, probe: str) -> str:
    text = MANIFEST.read_text(encoding="utf-8")
    for key, old, new in (("image", "minikafka", image), ("path", _PROBE, probe)):
        assert text.count(f"{key}: {old}") == 1, f"the manifest must have one `{key}: {old}`"
        text = text.replace(f"{key}: {old}", f"{key}: {new}")
    return text


def run(namespace: Namespace, options: argparse.Namespace) -> bool:
    """Run the steps until one of them fails, and return whether all have passed."""
    namespace.kubectl("apply", "--filename=-", stdin=manifest(options.image, options.probe))
    namespace.wait_until_ready(3)
    load = Load(namespace)
    load.prepare(options.image)
    for index, name in enumerate(options.steps):
        began_s, step = time.monotonic(), partial(STEPS[name], namespace)
        writes = load.write_during(f"{index}-{name}", step, 0 if index else _BACKLOG_COUNT)
        verdict = load.verify()
        say(
            f"{name}: took {time.monotonic() - began_s:.0f} s; "
            f"longest wait of a write {writes.longest_wait_s:.1f} s; {verdict}"
        )
        if writes.errors:
            say(f"writes have failed with {', '.join(writes.errors)}")
        if writes.errors or not verdict.clean:
            return False
    return True


def main() -> int:
    options = parse_arguments()
    namespace = Namespace(options.kubectl)
    with namespace.created():
        say(f"running in the namespace {namespace.name}")
        has_passed = False
        try:
            has_passed = run(namespace, options)
        finally:
            if not has_passed:
                sys.stderr.write(namespace.diagnostics())
    return 0 if has_passed else 1


if __name__ == "__main__":
    sys.exit(main())
