"""Generates random programs that use the SDK as its manual allows, and checks its promises.

A program has a *kind*, such as `consumer`, and some of that kind's *features*: options, habits of
the application, changes to the topics, and faults. It runs against simulated brokers, so its seed
determines everything. When its input has ended, the program becomes *calm*: it stops failing, and
must then finish its work.

`kinds.py` chooses and runs a program. `program.py` has what all kinds need, and `inputs.py` and
`groups.py` what those that consume need. Each kind's module lists its promises and its features.
Features may exclude each other only where the manual says that the combination is unsafe.
"""
