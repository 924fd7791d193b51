"""Runs Kafka's tools against Apache Kafka and against minikafka, and compares their output.

    PYTHONPATH=tests python -m long_runs.tool_comparison
    PYTHONPATH=tests python -m long_runs.tool_comparison --record

Each three-node cluster goes through the same scenario: healthy, during a reassignment, with a dead
node, and after that node's return. `plain` removes what always differs between clusters, and
`known` lists the intended differences. All other differences are printed. `--record` saves Apache
Kafka's output for the interop test, which runs only minikafka.

`make tools` takes about three minutes.
"""
