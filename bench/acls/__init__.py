"""Measures the cost of the authorizer by running typical client workloads with and without 1,000
ACLs.
"""
