"""Runs the blocking producer in real web servers, task queues and notebooks.

It must lose no record in the hosts of docs/client/blocking.md#losing-no-records-at-shutdown. The
whole system of docs/client/system.md must work as that page shows, and its Django worker must
survive a restart of PostgreSQL and a killed broker.

`make hosts` takes 6 minutes, and needs `redis-server`, PostgreSQL and a C compiler.
"""
