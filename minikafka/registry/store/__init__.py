"""Keeps the registry's state in a compacted topic, which several instances may share.

See docs/design/tools.md#concurrent-writers.
"""
