"""The disruptions. Each begins and ends with three ready pods."""

import time
from collections.abc import Callable
from functools import partial
from typing import Any

from harness.waiting import wait_until

from long_runs.kubernetes.load import TOPIC
from long_runs.kubernetes.namespace import TIMEOUT_S, Namespace

_SET = "statefulset/kafka"
_PODS = ("kafka-0", "kafka-1", "kafka-2")
_RATE = "leader.replication.throttled.rate"
_THROTTLE_MARGIN_S = 25
"""How much longer than the probe's initial delay a new volume's copy is held back."""

_wait = partial(wait_until, timeout_s=TIMEOUT_S, interval_s=1)


def restart(namespace: Namespace) -> None:
    uids = [namespace.uid_of(pod) for pod in _PODS]
    namespace.kubectl("rollout", "restart", _SET)
    namespace.wait_until_ready(3, uids)


def force_delete(namespace: Namespace) -> None:
    uid = namespace.uid_of("kafka-1")
    namespace.kubectl("delete", "pod", "kafka-1", "--force", "--grace-period=0")
    namespace.wait_until_ready(3, [uid])


def delete_all(namespace: Namespace) -> None:
    uids = [namespace.uid_of(pod) for pod in _PODS]
    namespace.kubectl("delete", "pods", *_PODS, "--wait=false")
    namespace.wait_until_ready(3, uids)


def replace_volumes(namespace: Namespace) -> None:
    """Evict each pod and delete its claim, as soon as the disruption budget allows it.

    A throttle stands in for a large disk. It nearly stops the copy, and is lifted only if the
    budget still refuses the next eviction well after the probe's initial delay.
    """
    namespace.minikafka(
        f"configs alter topic {TOPIC} --set leader.replication.throttled.replicas=*"
    )
    for pod, next_pod in zip(_PODS, (*_PODS[1:], _PODS[0]), strict=True):
        namespace.minikafka(f"configs alter broker --set {_RATE}=1000")
        uid = namespace.uid_of(pod)
        namespace.kubectl("delete", "persistentvolumeclaim", f"data-{pod}", "--wait=false")
        _wait(partial(namespace.evict, pod), what=f"the eviction of {pod}")
        started = _wait(partial(_replacement, namespace, pod, uid), what=f"a new {pod}")
        delay_s = started["spec"]["containers"][0]["readinessProbe"]["initialDelaySeconds"]
        if not _may_evict_within(namespace, next_pod, delay_s + _THROTTLE_MARGIN_S):
            namespace.minikafka(f"configs alter broker --delete {_RATE}")
            _wait(partial(namespace.evict, next_pod, dry_run=True), what="the disruption budget")
    namespace.minikafka(f"configs alter broker --delete {_RATE}")
    namespace.wait_until_ready(3)


def _replacement(namespace: Namespace, name: str, replaced_uid: str) -> Any:
    """Return the pod that has replaced another one, or None if it is not running yet."""
    pod = namespace.pods().get(name)
    is_new = pod is not None and pod["metadata"]["uid"] != replaced_uid
    return pod if pod and is_new and pod["status"]["phase"] == "Running" else None


def _may_evict_within(namespace: Namespace, pod: str, duration_s: float) -> bool:
    end_s = time.monotonic() + duration_s
    _wait(lambda: time.monotonic() > end_s or namespace.evict(pod, dry_run=True))
    return time.monotonic() <= end_s


def scale(namespace: Namespace) -> None:
    namespace.kubectl("scale", _SET, "--replicas=4")
    namespace.wait_until_ready(4)
    namespace.minikafka("partitions reassign --all --brokers 0,1,2,3 --execute --yes")
    namespace.minikafka("partitions elect")
    namespace.minikafka("cluster retire 3 --yes")
    namespace.kubectl("scale", _SET, "--replicas=3")
    namespace.wait_until_ready(3)
    namespace.minikafka("cluster retire 3 --yes")
    namespace.minikafka("cluster health")


STEPS: dict[str, Callable[[Namespace], None]] = {
    "restart": restart,
    "force-delete": force_delete,
    "delete-all": delete_all,
    "replace-volumes": replace_volumes,
    "scale": scale,
}
