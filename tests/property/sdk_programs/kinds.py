"""Chooses a program's features, and runs it in the simulation."""

from random import Random

import pytest
from property.sdk_programs import consumers, pipelines, producers, queues, services, transactions
from property.sdk_programs.program import FEATURES, Program

from minikafka.sim.cluster.parameters import ClusterParameters
from minikafka.testing import simulation
from minikafka_client import Admin

KINDS = {
    "consumer": consumers,
    "producer": producers,
    "transactions": transactions,
    "pipeline": pipelines,
    "service": services,
    "queue": queues,
}
ALL_FEATURES = sorted({*FEATURES, *(name for each in KINDS.values() for name in each.FEATURES)})
_USUAL_CHANCE = 0.45
_CHANCES = {
    # These cost much CPU time.
    "faults": 0.25,
    "replicas": 0.15,
    "crashes": 0.1,
    "isolated": 0.15,
    # These exclude others.
    "assign": 0.15,
    "helpers": 0.2,
    "latest": 0.2,
    "returns": 0.25,
    "watchdog": 0.2,
    # Each of these replaces the calls on the producer, which need their share of programs too.
    "handle": 0.15,
    "pool": 0.25,
    "tasks": 0.3,
}
_SETTINGS = {
    "auto.create.topics.enable": "false",
    "transaction.abort.timed.out.transaction.cleanup.interval.ms": 500,
    "group.consumer.heartbeat.interval.ms": 500,
    "group.consumer.min.heartbeat.interval.ms": 500,
    "group.share.heartbeat.interval.ms": 500,
    "group.share.min.heartbeat.interval.ms": 500,
}
_SINGLE_COPY = {
    "default.replication.factor": 1,
    "min.insync.replicas": 1,
    "offsets.topic.replication.factor": 1,
    "share.coordinator.state.topic.min.isr": 1,
    "share.coordinator.state.topic.replication.factor": 1,
    "transaction.state.log.min.isr": 1,
    "transaction.state.log.replication.factor": 1,
}


def draw_features(kind, seed):
    features = {
        name
        for name in FEATURES | KINDS[kind].FEATURES
        if Random(f"{kind} {seed} {name}").random() < _CHANCES.get(name, _USUAL_CHANCE)
    }
    if "replicas" in features:
        features.add("faults")  # Three brokers are worth their cost only with failovers.
    for name, excluded in KINDS[kind].EXCLUDES.items():
        if name in features:
            features -= excluded
    return features


def run_program(kind, seed, features):
    """Return the program's timeline, or raise its failure with the timeline as a note."""

    async def scenario(running):
        running.note(f"the program's arguments are {arguments_of(kind, seed, features)}")
        switches = {name: name in features for name in ALL_FEATURES}
        async with Admin(running.bootstrap) as admin:
            await KINDS[kind].run(Program(running, admin, switches, patch))

    with pytest.MonkeyPatch.context() as patch:
        settings = _SETTINGS
        if not features & {"replicas", "isolated"}:
            settings = _SETTINGS | _SINGLE_COPY
            patch.setattr(simulation, "ClusterParameters", _one_broker)
        return simulation.simulate(scenario, seed=seed, config=settings)


def arguments_of(kind, seed, features):
    """Return the arguments with which `search.py` repeats a program."""
    return " ".join([f"--kind {kind} --first {seed} --only", *sorted(features)])


def _one_broker(_topology, settings):
    return ClusterParameters("1", settings)
