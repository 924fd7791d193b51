"""minikafka: Apache Kafka's protocol, files and behaviour in pure Python.

This package holds the broker and its tools. The client library is the package `minikafka_client`.
Importing `minikafka` imports nothing else. ARCHITECTURE.md describes each part.

**Public paths.** These keep working across releases. Every other module is internal, and can move
in any version.

| Path | Use |
|---|---|
| `minikafka.testing` | the test kit, with the modules that its API reference lists |
| `minikafka.console.open_console` | opens the web console from a program or a notebook |
| `python -m minikafka` | the `minikafka` command |
| `python -m minikafka.broker` | runs a node, as `minikafka-broker` does |
| `python -m minikafka.scripts` | runs one of Kafka's scripts, such as `kafka-topics` |
| `python -m minikafka.sim` | runs the simulation |
| `python -m minikafka.protocol` | prints and checks the protocol's schemas |
| `python -m minikafka.settings` | prints the configuration reference |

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

__version__ = "0.11.0.dev0"
