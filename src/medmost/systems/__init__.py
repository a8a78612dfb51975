"""Clients for the external systems: Gosuslugi, EMIAS and the federal services.

- `contract` defines the `System` protocol that the sync engine uses, and `connect` builds both systems from
  their `settings`.
- `adapter` implements the protocol from a YAML definition such as `emias.yaml`.
- `gosuslugi` adds the parts that a definition cannot express: ЕСИА, the order API and СМЭВ 3.
- `channels` routes individual kinds to Gosuslugi through other services.
- `http`, `soap` and `signing` provide the transports and electronic signatures.
- `error_mapping` converts failed requests to the exceptions in `domain.errors`.
"""
