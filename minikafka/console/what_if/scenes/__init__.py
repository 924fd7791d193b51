"""The console's guided scenes (step-by-step demonstrations of Kafka's behavior), in the recommended
order for a newcomer.
"""

from typing import Final

from minikafka.console.what_if.scenes.assignors import MEMBER_LEAVES
from minikafka.console.what_if.scenes.basics import KEYS, OFFSETS, RETENTION
from minikafka.console.what_if.scenes.commit import COMMIT
from minikafka.console.what_if.scenes.failures import BROKER_DIES, CONTROLLER_DIES, FREE_PLAY
from minikafka.console.what_if.scenes.losses import ACKS, MIN_ISR, UNCLEAN

_BASICS: Final = (KEYS, OFFSETS, RETENTION)
_FAILURES: Final = (COMMIT, BROKER_DIES, ACKS, MIN_ISR, UNCLEAN, CONTROLLER_DIES, MEMBER_LEAVES)
SCENES: Final = {scene.name: scene for scene in (*_BASICS, *_FAILURES, FREE_PLAY)}

__all__ = ["FREE_PLAY", "SCENES"]
