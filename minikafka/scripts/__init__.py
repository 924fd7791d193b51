"""Python implementations of Kafka's scripts, such as `kafka-topics`, with the same options, output
and exit statuses.

Each script is a module with a function `run(words)`, which takes the command-line arguments. The
function calls the SDK and `minikafka.operations`, and prints the result in the same format as
Kafka's tool. See docs/reference/scripts.md and docs/design/tools.md#kafka-scripts.

A script omits the deprecation notices that Kafka prints on stdout among the records. No script
imports the others, because imports take most of its running time. The scripts are not entry points
of the package, because they would then be on every user's PATH, and could hide Kafka's own.
"""
