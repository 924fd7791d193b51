"""Test programs that run for minutes or hours. See tests/README.md.

The regular test suites run short versions of some of them.
"""
