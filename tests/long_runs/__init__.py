"""Test programs that run for minutes or hours.

`make help-all` lists their targets, and each one's docstring says what it checks and needs. The
regular test suites run short versions of some of them.
"""
