"""The console's guided scenes (step-by-step demonstrations of Kafka's behavior), in the recommended
order for a newcomer.
"""

from typing import Final

from minikafka.console.what_if.scenes.assignors import MEMBER_LEAVES
from minikafka.console.what_if.scenes.basics import KEYS, OFFSETS, RETENTION
from minikafka.console.what_if.scenes.commit import COMMIT
from minikafka.console.what_if.scenes.failures import BROKER_DIES, CONTROLLER_DIES, FREE_PLAY
from minikafka.console.what_if.scenes.losses import ACKS, MIN_ISR, UNCLEAN
from minikafka.console.what_if.scenes.racks import RACK_FAILS
from minikafka.console.what_if.scenes.retries import FAILED_BATCH, LOST_ACKNOWLEDGEMENT
from minikafka.console.what_if.scenes.two_leaders import TWO_LEADERS

_BASICS: Final = (KEYS, OFFSETS, RETENTION)
_REPLICATION: Final = (COMMIT, BROKER_DIES, ACKS, TWO_LEADERS, MIN_ISR, UNCLEAN)
_RETRIES: Final = (LOST_ACKNOWLEDGEMENT, FAILED_BATCH)
_OTHERS: Final = (CONTROLLER_DIES, RACK_FAILS, MEMBER_LEAVES, FREE_PLAY)
SCENES: Final = {scene.name: scene for scene in (*_BASICS, *_REPLICATION, *_RETRIES, *_OTHERS)}

__all__ = ["FREE_PLAY", "SCENES"]
