"""A regular expression engine that accepts RE2 syntax and matches in linear time.

Clients send patterns to brokers in consumer group subscriptions (KIP-848) and in ListTransactions,
and Kafka matches them with RE2/J. Python's `re` has a different syntax and uses backtracking, so a
pattern such as `(a+)+b` could block the broker. This package compiles each pattern to a finite
automaton instead. `python_search` uses the same automata for the patterns of JSON schemas, which
are in Python's syntax.
"""
