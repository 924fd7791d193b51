"""Every setting of the broker, of a topic, of a group: declared once, read everywhere.

The lowest room and a pure one: text in, typed values out. One declaration (`declare.setting`)
gives parsing, validation, the default, the documentation, what DescribeConfigs says about the key,
the rule for changing it while the broker runs, and extreme values for the simulation.

| module | holds |
|---|---|
| `kinds`, `declare` | value types of Kafka's ConfigDef; `Setting`, `setting()`, `SettingError` |
| `keys` | declarations by concept |
| `keys/accepted*` | the keys that Kafka knows and minikafka takes without acting upon them |
| `broker`, `topic`, `resources` | resolved settings of a broker, a topic; group and metrics keys |
| `dynamic` | the effective settings of a node: its own and those altered while it runs |
| `derived`, `consistency` | settings that follow from others; combinations that are refused |
| `alter`, `describe` | IncrementalAlterConfigs and DescribeConfigs as pure functions |
| `text_file` | the bytes of a text that somebody has saved, whatever its encoding |
| `properties`, `environment` | `server.properties`, `KAFKA_*` variables |
"""
