"""Regular expressions as RE2 reads them, matched in linear time.

Kafka's brokers take patterns from clients (subscriptions of consumer groups, KIP-848; the filter of
ListTransactions) and match them with RE2/J. Python's `re` reads another language and backtracks:
`(a+)+b` would stop the broker. Here a pattern is compiled to a finite automaton.
"""
