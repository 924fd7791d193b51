"""The drill, which puts a user's service through standard incidents and judges its results.

`engine.run_case` serves both the fixture `kafka_drill` and `minikafka drill`. A *case* is one run
of the service, which begins calmly and then meets one of the `incidents`. A consumer's case and a
producer's differ only in their `feed`. The modules `ledger`, `judging`, `verdicts`, `timeline`
and `summary` decide without I/O. See docs/design/testing.md#the-drill.
"""
