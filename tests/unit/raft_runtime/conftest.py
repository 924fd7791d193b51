from harness.quorum.controller_node import make_node

__all__ = ["make_node"]
