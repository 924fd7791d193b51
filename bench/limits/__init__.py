"""Finds the largest loads with which one node keeps up."""
