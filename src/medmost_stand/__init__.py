"""A simulator of Gosuslugi and EMIAS with synthetic data, started by the `medmost-stand` command.

The simulator shares no code with medmost, so a misreading of a protocol cannot hide in shared code. `data`,
`server`, `auth`, `webhooks` and `activity` are common to both systems. `emias` and `gosuslugi` implement the
API and web pages of each system, `world` generates the synthetic data, `added` loads collections defined in
YAML files, `faults` injects faults, and `traffic` records and replays HTTP traffic.
"""
