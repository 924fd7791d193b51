"""The `combined` workload, in which each seed draws a subset of all parts and faults.

`catalog` lists what a seed can draw, and `workload` draws it. The parts share a `World`: clients
(`writers`, `readers`), operators' actions (`operations`, `redeployments`), `name_faults` and disk
faults (`storage_faults`, `damage`, `windows`). `thresholds` makes a short run take the paths of a
large one. `ledger` knows every committed record and judges every read, including those with which
`audit` examines all replicas.

See docs/design/testing.md#combined-features.
"""
