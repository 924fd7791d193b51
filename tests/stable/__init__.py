"""Compares the interfaces that docs/reference/guarantees.md calls stable with the last release.

`released.txt` records what that release offered, and `record` explains its format and the
comparison. The other modules derive what the product offers now:

| Module | Entries | Source |
|---|---|---|
| `python_api` | `python`, `fixture`, `pytest` | The objects that the API reference describes. |
| `command_lines` | `command`, `status` | The parser that each command uses. |
| `declarations` | `setting`, `client option`, `doctor code`, `route` | The product's tables. |
| `variables` | `variable` | The product's source, and its reactions to the variables. |
| `words` | `word` | The tables of names that users write or match as strings. |
| `json_output`, `metrics` | `json`, `metric`, `route` | A running cluster. |

We do not use griffe, because it reads neither the methods that the blocking clients generate nor
the options behind `Unpack`, and compares with a checkout instead of a record.
"""
