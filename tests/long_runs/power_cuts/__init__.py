"""Power failures on real file systems. `__main__` describes the run.

`fuse`, `drives` and `disks` build a file system whose power can be cut, and `rack` runs nodes on
such disks. A `cycle` starts a `workload`, which writes every acknowledgement into the `ledger`, and
cuts the power at one of the `moments`. It then takes an `observation`, which `checks` compares with
the ledger.
"""
