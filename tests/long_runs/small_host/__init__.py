"""Checks that a node's stored state fits into little memory, and measures what the state costs."""
