"""Replays the group transcripts in this directory and compares the output.

`group_stage` and `consumer_group_stage` describe the commands.
"""

from pathlib import Path

import pytest
from harness.transcripts import assert_transcript_matches
from scenarios.groups.consumer_group_stage import ConsumerGroupStage
from scenarios.groups.group_stage import Stage

from minikafka.sim.loop import simulation

HERE = Path(__file__).parent
TRANSCRIPTS = sorted(HERE.glob("*.txt"))


@pytest.mark.parametrize("path", TRANSCRIPTS, ids=lambda path: path.stem)
def test_transcript_matches_the_actual_output(path: Path) -> None:
    if path.stem.startswith("kip848"):
        with simulation(limit_s=60) as loop:
            assert_transcript_matches(ConsumerGroupStage(loop), path)
    else:
        assert_transcript_matches(Stage(), path)


def test_transcripts_are_found() -> None:
    assert len(TRANSCRIPTS) >= 6
