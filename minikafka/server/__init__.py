"""Everything that makes up a Kafka node: a broker, a controller, or both.

Start reading at `node`, which assembles the other packages into a process. ARCHITECTURE.md lists
the packages and the direction in which they may import each other.
"""
