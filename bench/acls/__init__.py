"""Measures the cost of the authorizer by running everyday loads with and without 1,000 ACLs."""
