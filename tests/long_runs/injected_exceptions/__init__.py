"""Raises one exception in one node of a simulated cluster: `make injected-exceptions`.

`sites` chooses the calls that fail, `trial` runs the combined simulation and forks it at each of
them, and `verdict` states the rules.

This run cannot show what happens after:

- an exception that no call of the server's code raises, such as a failed allocation between two
  assignments, or one in the middle of a function outside `minikafka.server`;
- an exception in the code that the simulation replaces or lacks, such as the real disk, threads,
  TLS, the metrics endpoint and the process's own exit;
- an exception inside asyncio, such as in a future that wakes its waiters;
- a second exception, or one that lasts, which includes any in the reaction to the first;
- an exception in the features and faults that `trial` leaves out to stay fast, such as repairs.
"""
