"""Runs test methods in one JVM, in a network namespace that has only loopback."""

import os
import re
import subprocess
import sys
import tempfile
from collections import defaultdict
from collections.abc import Iterable
from pathlib import Path

from long_runs.upstream import jars

_HAS_STATIC_STATE = re.compile(
    r"ControllerMutationQuota|EndToEndClusterId|RequestQuota|ResetIntegration|tools\.streams\."
)
"""The methods of such a class run one after another."""
_ISOLATED = (
    # The tests choose their own ports and host names, and must reach nothing but their nodes.
    *("unshare", "--map-root-user", "--net"),
    # No node outlives the run, however it ends.
    *("--pid", "--mount-proc", "--kill-child"),
    *("sh", "-c", 'ip link set lo up && exec "$@"', "-"),
)


def run_methods(signatures: Iterable[str], folder: Path, *, lanes: int, on_kafka: bool) -> None:
    """Run `lanes` methods at a time, and add their results and logs to `folder`."""
    sequences = defaultdict(list)
    for signature in signatures:
        owner = signature.partition("#")[0]
        sequences[owner if _HAS_STATIC_STATE.search(owner) else signature].append(signature)
    if not sequences:
        return
    longest_first = sorted(sequences.values(), key=len, reverse=True)
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as scratch:
        java = jars.java_command(
            f"-javaagent:{jars.AGENT}",
            # Otherwise Mockito attaches by process id, which is not unique across namespaces.
            f"-javaagent:{next(jars.LIBS.glob('mockito-core-*.jar'))}",
            f"-Dupstream.kafka={on_kafka}",
            f"-Djava.io.tmpdir={scratch}",
            f"-Dlog4j2.configurationFile={jars.SOURCES}/log4j2.properties",
            # All lanes stop their servers in this one thread pool.
            "-Dscala.concurrent.context.numThreads=32",
            "-Dscala.concurrent.context.maxThreads=32",
            *("upstream.Runner", "run", str(folder), str(lanes)),
        )
        subprocess.run(
            [*_ISOLATED, sys.executable, "-m", "long_runs.upstream.nodes", *java],
            input="\n".join(map("\t".join, longest_first)).encode(),
            env=os.environ | {"PYTHONPATH": str(Path(__file__).parents[2])},
            cwd=scratch,
            check=True,
        )
