"""minikafka: Apache Kafka's protocol, files and behaviour in pure Python.

This package holds the broker and its tools. The client library is the package `minikafka_client`.
Importing `minikafka` imports nothing else. ARCHITECTURE.md describes each part.

Most modules are internal. docs/reference/guarantees.md#stable-interfaces lists the public ones.

**The server** is `server`, and a node starts in `server.node.main`. The modules `broker`,
`settings` and `commands` are only entry points.

**The tools** start nodes or use the client library. The server imports none of them.

| Package | Contents |
|---|---|
| `cli`, `scripts` | the `minikafka` command, and Kafka's scripts |
| `console`, `doctor` | the web console, and the diagnosis of a cluster |
| `operations` | operators' tasks, which those four front ends share |
| `registry` | the schema registry |
| `testing`, `sim` | the test kit, and the deterministic simulation |
| `experiments` | `minikafka bench` |

**The shared packages** lie below the server, the tools and the client library.

| Package | Contents |
|---|---|
| `channel` | the client side of a connection |
| `protocol`, `records` | Kafka's messages, and its record batches |
| `runtime` | clocks, disks, randomness, tasks and the operating system |
| `regex`, `text` | linear-time patterns; properties files and the wording of messages |
| `extras`, `format_options` | installation hints; the options of `kafka-storage format` |

PYTEST_DONT_REWRITE: else pytest warns if this was imported before it found our plugin.
"""

__version__ = "0.15.0.dev0"
