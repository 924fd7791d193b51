"""The parts of a node that handlers use, and that are no handlers themselves.

`node_services` puts them together. They create topics on first use, hand out producer ids, remember
departed brokers, and speak to other brokers about `transactions`. None of them sees a client's
request or connection.
"""
