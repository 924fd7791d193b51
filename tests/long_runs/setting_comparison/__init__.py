"""Records Apache Kafka's settings and the values that it accepts, so that tests can compare them.

`make setting-comparison` asks Kafka's own classes how they describe the settings and treat 8,000
values, and writes `recorded.json.gz`. It takes two minutes, and needs a JDK and Kafka's jars.
`ARGS='--check PATTERN'` writes nothing, and compares the matching settings with the recording.
"""
