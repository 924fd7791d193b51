"""`python -m bench.commands` compares the CPU time of `produce` and `consume` with kcat's."""
