"""The declarations of all settings, grouped by subject.

The module `node` combines the declarations of the settings that a node reads.
"""
