"""Checks that each broker setting has its documented effect on a running cluster."""
