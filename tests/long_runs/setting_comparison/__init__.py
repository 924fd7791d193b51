"""Apache Kafka's settings, and which values it takes of each: recorded once, compared in no time.

`python -m long_runs.setting_comparison`, with `tests` on the path, asks Kafka's own classes and
writes `recorded.json.gz`; it takes a minute or two and needs a JDK and Kafka's jars.
"""
