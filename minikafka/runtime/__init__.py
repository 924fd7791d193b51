"""Access to operating system services, behind interfaces that the simulation can replace.

Time, sockets, timers and tasks are provided by the running event loop. This package adds what the
event loop lacks: disk access (`disk`), the wall clock and the clock for data expiry (`clock`),
supervised tasks (`tasks`), randomness (`entropy`), and HTTP clients and servers (`http`).

Only this package may depend on the operating system. Most of those differences are in `system`.
"""
