"""Runs Apache Kafka's own integration tests, from its published jars, against minikafka nodes.

Kafka's harnesses still write the settings and format the directories. In `java/`, `Agent` edits
Kafka's servers as they load, so that starting one starts a minikafka process (`Node`, `nodes`).
What a test reads from the inside of a server comes from a `StandIn`, which asks the node's `probe`.
`verdict` compares the `results` with `expected.toml`.

`make upstream` produces docs/reference/compatibility.md#results-of-apache-kafkas-own-tests in 15 to
40 minutes. It needs Linux with `unshare` and `ip`, JDK 25 and Maven 3.10. Results and logs go to
`build/upstream/COMMIT`, and an interrupted run resumes. `expected.toml` lists the cases that are
not expected to pass. Any other failure is repeated once alone, because many tests assume an idle
machine, and then fails the run. A traceback in a node's log fails it without another attempt.

    make upstream ARGS='--again TransactionsTest'  # some tests, even if they have a result
    make upstream ARGS='--kafka TransactionsTest'  # the same on Apache Kafka, as a control

The run departs from Kafka's own in these ways:

- It uses only released metadata and API versions, and separate controllers where a test offers both
  layouts.
- Each case has four minutes instead of its own timeout, and leaked threads are not detected.
- What a test reads inside a broker comes from the node's state. A dynamic config that it finds
  there was accepted, but may have no effect.
- Stopping only the broker of a combined node restarts that node as a controller.
- A test's principal builder becomes a principal per plaintext listener, or
  `ssl.principal.mapping.rules`. Authorizer plugins that do not affect a test are removed or
  replaced with the standard one.
- Tests that switch off the storage of share state get a real state topic.
- The end-to-end authorization tests and the client quota tests skip their assertions on the
  broker's JMX metrics.
- `RequestQuotaTest` skips the two telemetry APIs, which a node does not advertise.
"""
