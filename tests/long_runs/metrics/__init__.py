"""Checks the shipped monitoring files with a real Prometheus that scrapes three nodes
under load.
"""
