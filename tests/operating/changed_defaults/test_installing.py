"""Upgrades a node that the guide of 0.14.0 has installed with the system's older Python."""

import re
import subprocess
import tarfile

from harness.brokers.broker import PROJECT
from harness.hosts.machines import UNTIL_HEALTHY, machines
from operating.changed_defaults.releases import RELEASE
from operating.changed_defaults.rows import tries
from operating.test_upgrading_guide import CHECK, UPGRADE, installing

OLD = "/opt/minikafka/bin"
OLD_APPLICATION = f"""
{OLD}/python - <<'END'
import os
from minikafka_client.blocking import Consumer, Producer
servers = os.environ["MINIKAFKA_BOOTSTRAP_SERVER"]
with Producer(servers, transactional_id="shop") as producer, producer.transaction():
    producer.send("orders", b"order")
with Consumer(servers, "orders", group="billing", until="end") as consumer:
    print([each.offset for each in consumer])
END
"""


def earlier_installation() -> str:
    page = f"{RELEASE}:docs/operating/README.md"
    text = subprocess.check_output(["git", "show", page], cwd=PROJECT, text=True)
    section = text.split("\n## Install\n")[1].split("\n## ")[0]
    script = "".join(re.findall(r"(?s)```bash\n(.*?)```", section))
    return installing(RELEASE, script.replace("python3 -m venv", "/usr/bin/python3 -m venv"))


@tries("A cron job that runs")
def test_a_second_environment_with_the_new_python(row) -> None:
    with machines(1) as (machine,):
        (machine.root / "minikafka").symlink_to(PROJECT)
        machine.run(earlier_installation())
        assert machine.run(OLD_APPLICATION).split() == ["[0]"]
        refusal = machine.run(f"! {OLD}/pip install ./minikafka/")
        assert re.search(r"requires a different Python: \S+ not in '>=3\.15'", refusal)

        machine.run(installing("HEAD", CHECK + UPGRADE))
        assert "0.14.0" not in machine.run("minikafka --version")
        assert "0.14.0" in machine.run(f"{OLD}/minikafka --version")
        assert machine.run(OLD_APPLICATION).split() == ["[2]"]

        backup = row.advises("/usr/local/bin/minikafka-backup")
        script = (machine.root / backup[1:]).resolve()
        assert script.parents[1].name.startswith("minikafka-")
        script.write_text(machine.localized(script.read_text()))
        machine.run(f"{backup}\n{UNTIL_HEALTHY}")
        with tarfile.open(machine.root / "var/backups/minikafka.tar.gz") as archive:
            assert any("orders-0/" in name for name in archive.getnames())

        machine.run(re.sub(r"(?m)^new=.*", "new=/opt/minikafka", UPGRADE))
        assert "0.14.0" in machine.run("minikafka --version")
        assert machine.run(OLD_APPLICATION).split() == ["[4]"]
