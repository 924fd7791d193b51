"""Runs the tests that can run on Windows with a Windows build of Python under Wine."""
