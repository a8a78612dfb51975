"""Application features: the operations, pages and commands, with one package per feature.

The features are grouped into areas. An area imports only the areas below it, and any feature's `schemas`:

- `setup`: register with the systems, describe their APIs, and check and accept the connection.
- `administration`: staff accounts, backups, encryption keys, the journal, erasure and exports.
- `reconciliation`: the initial migration, and the audits that compare both systems in full.
- `daily_work`: the status, tasks, notifications, patients, clinics, safety stops, bulk actions and schedule.
- `rollout`: stages, pauses, double entry and changes to the mappings.
- `citizens`: consents, links between accounts and policies, and the citizen's own pages.
- `records`: single records, their conflicts, failed deliveries and assignments.
- `federal`: signed documents (РЭМД), booking (КУ ФЭР) and policy checks (ФЕРЗЛ).
- `common`: helpers that several features share.

The engine that polls, merges and writes records is not a feature, and is in `medmost.sync`. A feature's tests
are at the same path in `tests/unit/features/`, or in `tests/e2e/features/` if they start processes.

Most features use the same module names:

- `schemas`: request and response types
- `service`: the functions that handle the requests
- `store`: queries on the feature's own tables
- `cli`: commands
- `views` and `templates/`: pages of the web console
- `api`: routes of the HTTP API
"""
