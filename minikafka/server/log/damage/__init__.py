"""Handles corrupt logs.

This package finds the valid batches that follow a damaged range, saves the data that is removed
from a log, and repairs logs.
"""
