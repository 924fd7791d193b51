"""Python implementations of Kafka's scripts, such as `kafka-topics`, with the same options, output
and exit statuses.

Each script is a module with a function `run(words)`, which takes the command-line arguments. The
function calls the SDK and `minikafka.operations`, and prints the result in the same format as
Kafka's tool. See docs/reference/scripts.md and docs/design/tools.md#kafka-scripts.
"""
