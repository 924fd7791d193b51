"""Generates random deployments of a group of consumers or services, and checks the SDK's promises.

A *plan* has a first *release* of an application, and steps that change it: rolling restarts, other
topics, assignors or protocols, scaling, crashes, network faults and moves of the coordinator. Each
*instance* of the application is a process on its own simulated machine, so a seed determines
everything. These promises hold unless a rule in `limits.py` excuses the case:

- No instance fails, and none receives a record of a topic that it does not subscribe to.
- No record is delivered twice, or while its partition has two owners.
- When the changes end, the group settles: every subscribed partition has one owner, no record has
  been skipped, and the rebalances stop.
- Static members that restart unchanged disturb no other member.

`plans.py` draws a plan, `deployment.py` carries out its steps, and `faults.py` injects its faults.
`instances.py` has the application, `commits.py` observes its commits, and `promises.py` checks it.
"""
