"""Collects data for the doctor from brokers and files. Nothing is changed, and every wait has a
timeout.
"""
