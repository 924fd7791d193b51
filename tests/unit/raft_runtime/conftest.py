from harness.controller_node import make_node

__all__ = ["make_node"]
