"""Downloads Kafka's test jars, compiles the Java agent, and lists the test methods."""

import re
import subprocess
import tempfile
from pathlib import Path
from zipfile import ZipFile

from harness.third_party import apache

SOURCES = Path(__file__).with_name("java")
BUILD = Path(__file__).parents[3] / "build/upstream"
AGENT = BUILD / "agent.jar"
LIBS = apache.home() / "test-libs"

_TESTED = ("kafka_2.13", "kafka-server", "kafka-storage", "kafka-tools")
_SUPPORT = (
    "kafka-clients",
    "kafka-group-coordinator",
    "kafka-metadata",
    "kafka-raft",
    "kafka-server-common",
)
_MODULES_BY_CLASSIFIER = {
    "": ("kafka-streams", "kafka-test-common-runtime"),
    "test": (*_TESTED, *_SUPPORT),
    "test-fixtures": (*_SUPPORT, "kafka-server", "kafka-storage", "kafka-streams"),
}
_ARTIFACTS = (
    *apache.ARTIFACTS,
    *(
        f"org.apache.kafka:{module}:{apache.VERSION}:{classifier}"
        for classifier, modules in _MODULES_BY_CLASSIFIER.items()
        for module in modules
    ),
    "junit:junit:4.13.2",
    "org.bouncycastle:bcpkix-jdk18on:1.83",
    "org.javassist:javassist:3.30.2-GA",
    "org.junit.jupiter:junit-jupiter:5.14.4",
    "org.junit.jupiter:junit-jupiter-api:5.14.4",
    "org.mockito:mockito-junit-jupiter:5.20.0",
)
_UNLOADABLE = re.compile("ClientOAuthIntegrationTest|ConnectPluginPathTest")
"""These classes need a mock OAuth server and Kafka Connect's test plugins."""
_JVM_FLAGS = (
    "-XX:+UnlockDiagnosticVMOptions",
    "-XX:-DisplayVMOutput",
    # The optimizing compiler pays off only for the cryptography of TLS and SCRAM.
    f"-XX:CompilerDirectivesFile={SOURCES}/compiler.json",
    "-XX:ReservedCodeCacheSize=400m",
    "-XX:+UseSerialGC",
    "-XX:-UsePerfData",
    "-Xmn512m",
    "-Xmx3g",
    "-Xrs",  # Ctrl-C must end the JVM before the interrupted tests are recorded as failures.
    # Verification would load the libraries of a Kerberos server, which are not downloaded.
    "-XX:-BytecodeVerificationRemote",
    "--add-opens=java.base/java.lang=ALL-UNNAMED",
)


def java_command(*arguments: str) -> list[str]:
    return [apache.java(), *_JVM_FLAGS, "-cp", f"{AGENT}:{LIBS}/*", *arguments]


def prepare() -> None:
    """Download the jars if they are missing, and compile the agent if its sources have changed."""
    apache.install()
    if not LIBS.exists():
        apache.install_jars(_ARTIFACTS, LIBS)
    sources = list(SOURCES.glob("*.java"))
    if AGENT.exists() and all(each.stat().st_mtime < AGENT.stat().st_mtime for each in sources):
        return
    BUILD.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=BUILD) as scratch:
        options = ["-proc:none", "-cp", ":".join(map(str, LIBS.glob("*.jar"))), "-d", scratch]
        subprocess.run([*java_command("com.sun.tools.javac.Main"), *options, *sources], check=True)
        jar = Path(scratch, AGENT.name)
        with ZipFile(jar, "w") as archive:
            archive.writestr("META-INF/MANIFEST.MF", "Premain-Class: upstream.Agent\n")
            for file in Path(scratch).rglob("*.class"):
                archive.write(file, file.relative_to(scratch))
        jar.replace(AGENT)


def signatures() -> dict[str, str]:
    """Map each integration test, as `package.Class#method`, to that name with parameter types."""
    listing = LIBS / "methods.txt"
    if not listing.exists():
        command = java_command("upstream.Runner", "list")
        classes = "\n".join(name for module in _TESTED for name in _test_classes(module))
        listing.write_text(subprocess.check_output(command, input=classes, text=True))
    lines = sorted(listing.read_text().splitlines())
    return {line.partition("(")[0]: line for line in lines if "#" in line}


def _test_classes(module: str) -> list[str]:
    with ZipFile(LIBS / f"{module}-{apache.VERSION}-test.jar") as jar:
        return [
            name.removesuffix(".class").replace("/", ".")
            for name in jar.namelist()
            if name.endswith("Test.class") and not _UNLOADABLE.search(name)
        ]
