"""Declares, parses and validates the settings of brokers, topics, groups and client metrics.

This package performs no I/O: it turns strings into typed values. Each key has one declaration
(`declare.setting`), which defines its parsing, validation, default and documentation, its entry in
DescribeConfigs, and whether it can be changed at run time.

| module | contents |
|---|---|
| `kinds`, `declare` | the value types of Kafka's ConfigDef; `Setting`, `SettingError` |
| `keys` | the declarations, grouped by subject |
| `keys/accepted*` | Kafka keys that minikafka accepts but does not use |
| `broker`, `topic` | the resolved settings of a node and of a topic |
| `resources`, `group_configs` | the configs of groups and of client metrics subscriptions |
| `dynamic` | a node's static settings combined with its dynamic configs |
| `derived`, `consistency` | values that are computed from other keys; invalid combinations |
| `safeguards` | the defaults that are safer than Kafka's, unless a node emulates it |
| `mistaken_keys` | the ignored keys that would cost a node security or records |
| `directory_paths` | the paths that `log.dirs` cannot hold |
| `alter`, `describe` | IncrementalAlterConfigs and DescribeConfigs as pure functions |
| `mounts` | the parser of the process's mount table |
| `properties`, `environment` | parsers for `server.properties` and `KAFKA_*` variables |
| `document` | the generator of docs/reference/configuration.md |
"""
