"""Follows "Recovering schemas" in docs/operating/recovery.md around a repair and a restore."""

import pytest
from harness.documents import shell_blocks
from harness.hosts.machines import Machine, machines
from harness.schemas.registry_process import RunningRegistry
from harness.schemas.registry_requests import record
from harness.tools.advice import flip_bit

EXPORT, FROM_LOG, IMPORT = shell_blocks("operating/recovery.md", "Recovering schemas")
PARTITION = "var/lib/minikafka/data/_schemas-0"
EVERYTHING = "/schemas?subjectPrefix=:*:&deleted=true"
# Commands rewrite the SDK's argument names, such as `linger_ms`, in other log messages.
PAYMENT = record("Payment", "linger_ms", price="Money") | {
    "references": [{"name": "Money", "subject": "shop/money", "version": 1}],
    "metadata": {"properties": {"owner": 'Zoë "\\ %s\n has lost this schema: {}'}},
}


def registry_on(machine: Machine) -> RunningRegistry:
    return RunningRegistry(machine.bootstrap, machine.root / "registry.log")


def lose_the_last_batch(machine: Machine) -> None:
    segment = machine.root / PARTITION / f"{0:020d}.log"
    flip_bit(segment, segment.stat().st_size - 10)
    machine.run(f"minikafka storage repair /{PARTITION}\nsystemctl start minikafka")


@pytest.mark.parametrize("recovery", ["repair", "restore"])
def test_lost_schemas_get_their_ids_back(recovery: str) -> None:
    """The repair comes after an export, and the restore surprises the running registry."""
    saving, restoring = shell_blocks("operating/backups.md", "Back up and restore")
    with machines(1) as (machine,):
        machine.set_up()
        with registry_on(machine) as registry:
            registry.register("deleted", record("Deleted"))
            registry.delete("/subjects/deleted")
            if recovery == "restore":
                machine.run(saving)
            registry.register(":.eu:shop%2Fmoney", record("Money", "cents"))
            assert registry.register(":.eu:payments-value", PAYMENT) == 2
            before = registry.get(EVERYTHING)
            if recovery == "restore":
                machine.run(restoring)
                registry.wait_for("has lost this schema: .*payments-value")
            else:
                machine.run("systemctl stop minikafka")
            machine.run(EXPORT.replace("http://127.0.0.1:8081", registry.url) + FROM_LOG)
        if recovery == "repair":
            lose_the_last_batch(machine)
        with registry_on(machine) as registry:
            assert registry.get(EVERYTHING) != before
            machine.run(IMPORT.replace("http://127.0.0.1:8082", registry.url))
        with registry_on(machine) as registry:
            assert registry.get(EVERYTHING) == before
            assert "deleted" not in registry.get("/subjects")
            assert registry.register(":.eu:clicks-value", record("Click")) > 2


def test_registry_writes_after_a_repair_and_skips_the_lost_id() -> None:
    with machines(1) as (machine,):
        machine.set_up()
        with registry_on(machine) as witness:
            assert [witness.register(each, record(each)) for each in ("Kept", "Lost")] == [1, 2]
            machine.run("systemctl stop minikafka")
            lose_the_last_batch(machine)
            with RunningRegistry(machine.bootstrap, machine.root / "other.log") as restarted:
                schema_id = restarted.register("New", record("New"))
                assert 2 < schema_id < 10
                restarted.wait_for("has lost its last changes")
            witness.wait_for('has lost this schema: {"subject":"Lost"')
            assert witness.register("Next", record("Next")) == schema_id + 1
