"""The test kit's code that runs next to the broker in each node process.

A node is an ordinary `Broker` whose event loop (`network`), `disk`, `clock` and request
`interceptor` can inject faults. `main` is the entry point, and `agent` implements the commands that
the test process sends.
"""
