"""The long-lived components of a node that request handlers use.

The components create topics on first use, allocate producer ids, track departed brokers, manage
share partitions and send transaction requests to other brokers. `node_services` assembles them.
They do not handle client requests or connections themselves.
"""
