"""The registry validates, prints and compares generated Avro schemas as Java Avro does."""

import subprocess
from collections import Counter
from pathlib import Path

from harness.schemas.avro_pairs import similar_pair
from harness.third_party import apache

from minikafka.registry.formats.parsing import parse_schema
from minikafka.registry.formats.schema import InvalidSchemaError, ParsedSchema

PAIR_COUNT = 1000


def parsed(text: str) -> ParsedSchema | None:
    try:
        parse_schema("AVRO", text, normalize=True)  # This also checks the defaults, as Java does.
        return parse_schema("AVRO", text)
    except InvalidSchemaError:
        return None


def can_read(reader: ParsedSchema | None, writer: ParsedSchema | None) -> str:
    if reader is None or writer is None:
        return "invalid"
    return "INCOMPATIBLE" if reader.incompatibilities(writer) else "COMPATIBLE"


def test_printed_text_and_verdicts_agree_with_java() -> None:
    pairs = [similar_pair(seed) for seed in range(PAIR_COUNT)]
    source = Path(__file__).with_name("AvroOracle.java")
    java = subprocess.run(
        [apache.java(), *apache.TOOL_FLAGS, "-cp", apache.avro_jars(), source],
        input="".join("\t".join(pair) + "\n" for pair in pairs),
        capture_output=True,
        encoding="utf-8",
        check=False,
    )
    assert java.returncode == 0, java.stderr
    verdicts: Counter[str] = Counter()
    for pair, line in zip(pairs, java.stdout.splitlines(), strict=True):
        first, second = map(parsed, pair)
        ours = [schema.text if schema else "invalid" for schema in (first, second)]
        ours += [can_read(first, second), can_read(second, first)]
        for our, their in zip(ours, line.split("\t"), strict=True):
            assert their in (our, "ambiguous"), pair
        verdicts.update(line.split("\t")[2:])
    assert verdicts["COMPATIBLE"] > 500, verdicts
    assert verdicts["INCOMPATIBLE"] > 250, verdicts
    assert verdicts["invalid"] > 50, verdicts
