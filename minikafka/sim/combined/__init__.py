"""The `combined` workload, in which each seed draws a subset of all parts and faults.

`catalog` lists what a seed can draw, and `workload` draws it. The parts share a `World`: clients
(`writers`, `readers`), operators' actions (`operations`, `redeployments`), `name_faults` and disk
faults (`storage_faults`, `damage`, `windows`). `thresholds` makes a short run take the paths of a
large one. `ledger` knows every committed record and judges every read, including those with which
`audit` examines all replicas.

`make simulate` searches for a violated guarantee from a random first seed. `SEEDS` sets the number
of seeds, or else `MINUTES` sets the time (default 10). `JOBS` sets the cores (default all), and
Ctrl-C ends the search early.

See docs/design/testing.md#combined-features.
"""
