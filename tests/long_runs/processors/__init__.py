"""Runs tests and a broker on other processors than x86-64: `make processors`."""
