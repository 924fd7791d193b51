"""Applies the style rules to all files, and reuses the results that are still valid.

A file's offences depend on its text, on the rules, and on the answers that the rules got about
other files (`Module.ask`). A result is reused only if all three are unchanged.
"""

import hashlib
import os
import pickle
import sys
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from harness.tidy_rules import Offence, Outline, Project, Rule

Found = list[tuple[Rule, Offence]]

CHECKER = "tests/harness/tidy_cache.py"
"""This file. A change to it, or to a file that it imports, discards the whole cache."""


class Result(NamedTuple):
    """The offences of one file, and everything that they were derived from."""

    source_digest: bytes
    outline: Outline
    answers: dict[tuple[str, str], object]
    offences: dict[str, list[Offence]]  # By the name of each rule that was applied.


def find_offences(
    sources: Mapping[str, str], rules_for: Callable[[str], Sequence[Rule]], cache: Path
) -> dict[str, Found]:
    """Return what the rules find in each file, and store the results in the file `cache`."""
    version = _version_of_rules(sources)
    stored = _load(cache, version)
    results = {
        path: result
        for path, result in stored.items()
        if path in sources and result.source_digest == _digest(sources[path])
    }
    project = Project(sources)
    project.outlines.update((path, result.outline) for path, result in results.items())
    for path in sources:
        if path not in results or not _is_valid(results[path], project, rules_for(path)):
            results[path] = _check(project, path, rules_for(path))
    if results != stored:
        temporary = cache.with_suffix(f".{os.getpid()}")
        temporary.write_bytes(version + pickle.dumps(results))
        temporary.replace(cache)
    return {
        path: [
            (rule, each)
            for rule in rules_for(path)
            for each in results[path].offences[rule.__name__]
        ]
        for path in sources
    }


def _check(project: Project, path: str, rules: Sequence[Rule]) -> Result:
    module = project.module(path)
    project.outlines[path] = module.outline
    offences = {rule.__name__: list(rule(module)) for rule in rules}
    return Result(_digest(module.source), module.outline, module.answers, offences)


def _is_valid(result: Result, project: Project, rules: Sequence[Rule]) -> bool:
    return result.offences.keys() == {rule.__name__ for rule in rules} and all(
        getattr(project, question)(argument) == answer
        for (question, argument), answer in result.answers.items()
    )


def _version_of_rules(sources: Mapping[str, str]) -> bytes:
    files = sorted({CHECKER, *Project(sources).reached_from(CHECKER)})
    return _digest(sys.version + "".join(sources[path] for path in files))


def _load(cache: Path, version: bytes) -> dict[str, Result]:
    """Return the stored results, or none if they are missing or come from other rules."""
    content = cache.read_bytes() if cache.exists() else b""
    results: dict[str, Result] = (
        pickle.loads(content.removeprefix(version)) if content.startswith(version) else {}
    )
    return results


def _digest(text: str) -> bytes:
    return hashlib.sha256(text.encode()).digest()
