"""Records Apache Kafka's settings and the values that it accepts, so that tests can compare them.

`PYTHONPATH=tests python -m
long_runs.setting_comparison` queries Kafka's own classes and writes `recorded.json.gz`. It takes a
minute or two, and needs a JDK and Kafka's jars.
"""
