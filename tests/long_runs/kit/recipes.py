"""Tries the manual's recipes that need large downloads or root: Spring, CI, and containers."""

import subprocess
from contextlib import contextmanager

import pytest
from harness import guides
from harness.hosts import namespaces
from harness.third_party.toolchains import GO, JAVAC, MAVEN
from testing.projects import RECIPES, follow_recipe

ACTIONLINT = "github.com/rhysd/actionlint/cmd/actionlint@v1.7.12"
POM = """\
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>org.springframework.boot</groupId>
    <artifactId>spring-boot-starter-parent</artifactId>
    <version>4.2.1</version>
  </parent>
  <groupId>example</groupId>
  <artifactId>billing</artifactId>
  <version>1</version>
  <properties>
    <java.version>25</java.version>
  </properties>
  <dependencies>
    <dependency>
      <groupId>org.springframework.boot</groupId>
      <artifactId>spring-boot-starter-kafka</artifactId>
    </dependency>
    <dependency>
      <groupId>org.springframework.boot</groupId>
      <artifactId>spring-boot-starter-restclient</artifactId>
    </dependency>
    <dependency>
      <groupId>org.springframework.boot</groupId>
      <artifactId>spring-boot-starter-test</artifactId>
      <scope>test</scope>
    </dependency>
  </dependencies>
</project>
"""


def test_the_recipe_for_spring(tmp_path):
    JAVAC.find()
    MAVEN.find()
    (tmp_path / "pom.xml").write_text(POM)
    follow_recipe(tmp_path, "JUnit with Spring", JAVA_TOOL_OPTIONS="-XX:TieredStopAtLevel=1")


def test_the_ci_job_passes_actionlint(tmp_path):
    (workflow,) = guides.files(RECIPES, "A CI job").values()
    (tmp_path / "test.yml").write_text(workflow)
    subprocess.run([GO.find(), "run", ACTIONLINT, "test.yml"], cwd=tmp_path, check=True)


@contextmanager
def network_namespace():
    """Yield the pid of a process in a new network namespace, which ends with the block."""
    words = ["unshare", "--net", "sh", "-c", "ip link set lo up && echo ready && cat"]
    with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        assert holder.stdout.readline() == b"ready\n"
        yield holder.pid


@pytest.mark.skipif(not namespaces.available(), reason="needs root and iproute2")
def test_a_container_reaches_a_cluster_on_its_host(tmp_path):
    with (
        network_namespace() as host,
        network_namespace() as container,
        guides.Reader(tmp_path, "localhost:9092", prefix=["nsenter", "-n", f"-t{host}"]) as person,
    ):
        inside = f"nsenter -n -t{container}"
        person.run(
            f"ip link add docker0 type veth peer name eth0 netns {container} && "
            "ip address add 172.17.0.1/16 dev docker0 && ip link set docker0 up && "
            f"{inside} ip address add 172.17.0.2/16 dev eth0 && {inside} ip link set eth0 up"
        )
        page, section = "getting-started/containers.md", "Reach a cluster on the host"
        person.follow(page, section, background=("minikafka-broker",))
        person.run(f"echo tea | {inside} minikafka produce -b 172.17.0.1:9092 orders")
        for place in (inside, ""):
            read = f"{place} minikafka consume -b 172.17.0.1:9092 orders -o beginning -c 1"
            assert "tea" in person.run(read)

        # With host networking, a container shares the host's namespace.
        listening = person.run(
            f"minikafka up --brokers 1 -- nsenter -n -t{host} sh -c "
            "'minikafka topics create orders >/dev/null && ss -Hltn'"
        )
        addresses = {line.split()[3] for line in listening} - {"172.17.0.1:9092"}
        assert {each.rpartition(":")[0] for each in addresses} == {"127.0.0.1"}
