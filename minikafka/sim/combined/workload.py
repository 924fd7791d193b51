"""Draws the parts, settings and faults of a combined run.

Every choice has a random stream that is named after it. Adding, forcing or omitting a part or a
fault therefore leaves the seed's other choices as they were.

Among all kinds of faults, a given pair rarely shares a seed, and overlaps even more rarely. Half of
the seeds therefore take their kinds from one theme, and inject each several times as often.
"""

import zlib
from collections.abc import Collection, Iterable, Iterator
from functools import partial
from itertools import chain, combinations
from typing import Final

from minikafka.server.settings.safeguards import EMULATE_KAFKA
from minikafka.sim.cluster.cluster import SimCluster
from minikafka.sim.cluster.parameters import (
    ClusterParameters,
    between,
    pick,
    with_default_replication,
)
from minikafka.sim.cluster.schedule import TARGETS, Fault
from minikafka.sim.cluster.topologies import TOPOLOGIES
from minikafka.sim.combined import (
    careless,
    catalog,
    damage,
    failed_restart,
    file_actions,
    journal_faults,
    leader_changes,
    lost_jobs,
    operations,
    outdated_nodes,
    probes,
    redeployments,
    returned_files,
    safeguards,
    windows,
)
from minikafka.sim.combined.audit import Audit
from minikafka.sim.combined.catalog import EXCLUSIONS, FAULTS, PARTS, PEERS, QUORUM, THEMES
from minikafka.sim.combined.invalid_batches import InvalidBatches
from minikafka.sim.combined.neighbours import Neighbours
from minikafka.sim.combined.restored_cluster import RestoredCluster
from minikafka.sim.combined.world import ENDED_EARLY, World, choose_values
from minikafka.sim.loop import SimLoop
from minikafka.sim.rights import scenario as rights
from minikafka.sim.runner import Options, Part, Plan, simulate
from minikafka.sim.transactions import parameters as transactions

BRANCHES: Final = (
    *windows.BRANCHES,
    *probes.BRANCHES,
    *careless.BRANCHES,
    *operations.BRANCHES,
    *outdated_nodes.BRANCHES,
    *failed_restart.BRANCHES,
    *file_actions.BRANCHES,
    *journal_faults.BRANCHES,
    *leader_changes.BRANCHES,
    *lost_jobs.BRANCHES,
    *returned_files.BRANCHES,
    *safeguards.BRANCHES,
    "fault inside a rare change",
    "follower cut its log",
    "partitions added",
    "reassignment cancelled",
    "reassignment completed",
    "records deleted",
    "torn log cut at the start",
)
_LAYOUTS: Final = (*(11 * ["1"]), *(3 * ["1+3"]), *(4 * ["3"]), "4", "3+3")
"""A single node is the most frequent layout, because it costs a quarter as much as a cluster."""
_KINDS_PER_SEED: Final = 4.5
_THEME_SHARE: Final = 0.5
_THEME_LAYOUTS: Final = ("1", "1", "1", "3", "3", "3", "1+3", "1+3", "4", "5", "3+3")
_KINDS_PER_THEME: Final = 4
_NUMBERS_PER_KIND: Final = 10
_WARM_UP_S: Final = 0.7
_NEEDS: Final = {
    **{name: spec.needs for name, spec in PARTS.items()},
    **{name: spec.needs for name, spec in FAULTS.items()},
    **dict.fromkeys(THEMES, ()),
}

_FILES_PARTS: Final = ("windows", "writer", "slow reader", "large values", "many keys")
_FILES_ACTIONS: Final = ("change policy", "recreate topic", "move log", "reassign", "reserved name")
FILES_FAULTS: Final = (
    "kill",
    "kill at an operation",
    "clean stop",
    "pause",
    "isolate",
    "slow disk",
    "stalled disk",
)


def _provided_by(topology: str) -> set[str]:
    plans = TOPOLOGIES[topology]
    counts = {
        PEERS: sum(plan.is_broker for plan in plans),
        QUORUM: sum(plan.is_controller for plan in plans),
    }
    return {name for name, count in counts.items() if count > 1}


def _with_needs(names: Iterable[str]) -> set[str]:
    return {each for name in names for each in (name, *_NEEDS[name])}


def _allowed(names: set[str], topology: str, forced: Collection[str] = ()) -> set[str]:
    """Return `names` without those that lack something or would run into a known limit."""
    names = names - {PEERS, QUORUM} | _provided_by(topology)
    for rule in chain(*EXCLUSIONS.values()):
        if names.issuperset(rule.given) and names.isdisjoint(rule.unless):
            names -= set(rule.names).difference(forced)
    return {name for name in names if names.issuperset(_NEEDS.get(name, ()))}


def possible_pairs(options: Options) -> Iterator[tuple[str, str]]:
    """Yield the sorted pairs of parts and faults that can meet in a run with these options."""
    topologies = {options.topology} if options.topology else {*_LAYOUTS, *_THEME_LAYOUTS}
    for pair in combinations(sorted({*PARTS, *options.faults_or(list(FAULTS))}), 2):
        # Flushing excludes nothing, and makes power losses possible.
        names = _with_needs([*pair, *options.forced, "fsync"]).difference(options.omitted)
        if any(_allowed(names, each, options.forced).issuperset(pair) for each in topologies):
            yield pair


def _has_theme(loop: SimLoop, options: Options) -> bool:
    if THEMES.keys() & options.forced:
        return True
    is_free = options.faults is None and bool(THEMES.keys() - options.omitted)
    return is_free and loop.stream("has theme").random() < _THEME_SHARE


def _draw_theme(loop: SimLoop, options: Options, topology: str) -> set[str]:
    """Return a theme's name, a few of its kinds that the layout allows, and what those need."""
    random = loop.stream("theme").random
    kinds = {
        name: [each for each in theme if each in _allowed(_with_needs([each, "fsync"]), topology)]
        for name, theme in THEMES.items()
        if name not in options.omitted
    }
    forced = [name for name in kinds if name in options.forced]
    name = pick(random, forced or list(kinds))
    return _with_needs([name, *sorted(kinds[name], key=lambda _: random())[:_KINDS_PER_THEME]])


def _draw_names(loop: SimLoop, options: Options, topology: str, theme: set[str]) -> set[str]:
    kinds = () if theme else options.faults_or(list(FAULTS))
    shares = {name: spec.share for name, spec in PARTS.items()}
    shares |= {kind: FAULTS[kind].weight * _KINDS_PER_SEED / len(kinds) for kind in kinds}
    names = {name for name, share in shares.items() if loop.stream(f"has {name}").random() < share}
    names = (names | theme | _with_needs(options.forced)).difference(options.omitted)
    if "transactor" not in names:
        names.add("writer")
    return _allowed(names, topology, options.forced)


def _draw_parameters(loop: SimLoop, topology: str, names: set[str]) -> ClusterParameters:
    settings = {**transactions.short_timeouts(3 if PEERS in names else 1), **catalog.SETTINGS}
    for name, spec in PARTS.items():
        settings |= spec.settings if name in names else {}
    if "fsync" not in names:
        settings[EMULATE_KAFKA] = "true"
    random = loop.stream("cluster").random
    parameters = ClusterParameters(
        topology,
        choose_values(settings, lambda key: loop.stream(f"setting {key}").random),
        dynamic_voters="dynamic voters" in names,
        flush_s=between(random, 0.0001, 0.005),
        jitter_s=between(random, 0.0002, 0.005),
        restart_s=between(random, 0.02, 0.5),
        faults=(kinds := tuple(kind for kind in FAULTS if kind in names)),
        fault_count=len(kinds),
        faults_for_s=between(random, 3.0, 6.0),
        longest_fault_s=2.5,
        load_bytes=pick(random, (300, 64 << 10)),
        frequent_snapshots="log snapshots" in names,
        racks="racks" in names,
        users=rights.USERS if "ACLs" in names else (),
    )
    return with_default_replication(parameters)


def _draw_faults(
    loop: SimLoop, parameters: ClusterParameters, options: Options, theme: set[str]
) -> Iterator[Fault]:
    for kind in parameters.faults:
        random, at_most = loop.stream(f"schedule {kind}").random, FAULTS[kind].at_most
        count = 1 + int(random() * at_most)
        if kind in options.forced:
            count = at_most
        if kind in theme and at_most > 1:
            count = min(count * pick(random, (2, 3, 4)), _NUMBERS_PER_KIND)
        # A fault's number seeds its details, so the number must not depend on the other kinds.
        first = _NUMBERS_PER_KIND * (zlib.crc32(kind.encode()) % 10_000)
        for number in range(first, first + count):
            at_s = _WARM_UP_S + random() * (parameters.faults_for_s - _WARM_UP_S)
            for_s = between(random, 0.05, parameters.longest_fault_s)
            fault = Fault(number, kind, at_s, for_s, pick(random, TARGETS), random())
            if options.keep is None or number in options.keep:
                yield fault


def _make_parts(names: set[str], cluster: SimCluster) -> list[Part]:
    cluster.findings.log_event(f"--nodes {cluster.parameters.topology}: {', '.join(sorted(names))}")
    specs = [spec for name, spec in PARTS.items() if name in names]
    configs = dict(catalog.CONFIGS)
    for spec in specs:
        configs |= spec.configs
    world = World(cluster, names, configs)
    world.preparations += [spec.prepare for spec in specs if spec.prepare]
    for kind, fault in FAULTS.items():
        if fault.action is not None:
            world.add_action(kind, fault.action)
    drawn = [spec.make(world) for spec in specs if spec.make]
    checks = (
        damage.Repairs(world),
        Audit(world),
        lost_jobs.LostJobs(world),
        returned_files.ReturnedFiles(world),
        RestoredCluster(world),
        InvalidBatches(world),
        Neighbours(world),
        leader_changes.LeaderChanges(world),
        safeguards.Safeguards(world),
        outdated_nodes.OutdatedNodes(world),
    )
    return [world, *drawn, redeployments.ListenerChoice(world), probes.Probes(world), *checks]


def _plan(loop: SimLoop, options: Options) -> Plan:
    has_theme = _has_theme(loop, options)
    layouts = _THEME_LAYOUTS if has_theme else _LAYOUTS
    topology = options.topology or pick(loop.stream("layout").random, layouts)
    theme = _draw_theme(loop, options, topology) if has_theme else set()
    names = _draw_names(loop, options, topology, theme)
    parameters = _draw_parameters(loop, topology, names)
    schedule = sorted(_draw_faults(loop, parameters, options, theme), key=lambda fault: fault.at_s)
    drawn = tuple(name for name in PARTS if name in names)
    branches = (*BRANCHES, *rights.BRANCHES, *transactions.BRANCHES, ENDED_EARLY)
    return Plan(parameters, schedule, partial(_make_parts, names), branches, drawn=drawn)


def _plan_files(loop: SimLoop, options: Options) -> Plan:
    """Plan a run that deletes, compacts and moves logs during slow reads, under Windows' rules."""
    forced = (*_FILES_PARTS, *_FILES_ACTIONS, *options.forced)
    unused = PARTS.keys() - _with_needs(forced) - {"compaction", "log snapshots", "short slices"}
    faults, omitted = options.faults_or(FILES_FAULTS), (*unused, *options.omitted)
    return _plan(loop, options._replace(faults=faults, forced=forced, omitted=omitted))


run_combined: Final = partial(simulate, "combined", _plan)
run_files: Final = partial(simulate, "files", _plan_files)
