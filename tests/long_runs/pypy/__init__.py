"""Tests brokers that run on PyPy, with clients that run on CPython: `make pypy`."""
