"""Runs the transcripts in this directory. `cluster_stage` describes their format."""

import logging
from collections.abc import Iterator
from contextlib import closing
from importlib.util import module_from_spec, spec_from_file_location
from pathlib import Path

import pytest
from harness.transcripts import assert_transcript_matches

HERE = Path(__file__).parent
TRANSCRIPTS = sorted(HERE.glob("*.txt"))

_spec = spec_from_file_location("cluster_stage", HERE / "cluster_stage.py")
assert _spec is not None
assert _spec.loader is not None
cluster_stage = module_from_spec(_spec)
_spec.loader.exec_module(cluster_stage)


@pytest.fixture(autouse=True)
def quiet() -> Iterator[None]:
    """Disable logging, because killing brokers causes many log messages."""
    logging.disable(logging.CRITICAL)
    yield
    logging.disable(logging.NOTSET)


@pytest.mark.parametrize("path", TRANSCRIPTS, ids=lambda path: path.stem)
def test_output_matches_transcript(path: Path) -> None:
    with closing(cluster_stage.Stage()) as stage:
        assert_transcript_matches(stage, path)
