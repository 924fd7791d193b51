"""Whole drills of services with planted bugs, and of the services in the manual.

Each incident of the drill must find a planted bug of `testing/drills.py`, and pass the service
without it. The drill's guides for consumers and producers must show the true verdicts, and the
client guide's services, endless loops and outbox relay must pass. The blocking queue worker must
survive a restart of PostgreSQL and a killed broker.

`make drills` takes 25 minutes. It needs curl 7.82 or later and PostgreSQL's server and client
programs, and installs psycopg into a temporary directory.
"""
