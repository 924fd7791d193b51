"""Runs a real node through a script while a call of the C library fails: `make failing-calls`.

The simulation replaces `minikafka.runtime`, so only this run shows what that package and its
callers do with the errors of a real system. `interposer.c` injects the faults, `faults` chooses
them, `script` and `client` do the work, and `trial` states the rules.
"""
