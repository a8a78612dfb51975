"""Inbound synchronization: detect changes in a system and store them in the corresponding pairs.

This package never writes to EMIAS or Gosuslugi. It updates pairs and plans deliveries, which
`medmost.sync.outbound` sends.

**Polling and webhooks.** Changes arrive in two ways. `poll` requests the list of changes for each kind from
each system, one page at a time. `webhooks` verifies the signature of a webhook and treats it as a hint that
a record has changed. The payload is used only if a pair already tracks the record. Otherwise, the record is
read from the system. Webhooks only reduce latency: if a webhook is lost, the next poll finds the change.

**Ingesting in one transaction.** `ingest` processes a page or a batch of webhooks in one database
transaction. It skips records that are in sync at their stored version, apart from a sample that it checks for
schema drift, and maps the others to canonical fields. For each of those, it finds the pair, validates the
patient, stores the version and calls `replan`, which merges the pair and creates or deletes its deliveries.
The same transaction evaluates the safety stops and updates the counters and the journal. After the commit,
the caller wakes the delivery workers.

**Cursors.** Each system and kind has a cursor that stores the position in the list of changes. The cursor is
committed together with its page, and a webhook ID is committed together with its record
(rule: cursor-with-page). After a crash or an error, polling therefore resumes after the last committed page
and skips nothing. Each page's transaction also checks the polling lease, so a process that has lost the lease
cannot move the cursor.

**Idempotency.** Ingesting a record again has no further effect, because the package stores the state of a
record and does not apply events. A version replaces only an older version (rule: newer-versions-only), so
duplicate, late and out-of-order pages or webhooks are ignored. Tombstones are retained, so an outdated page
cannot restore a deleted record (rule: tombstones-stay). When a system reports a change that medmost itself
made, the value matches the baseline or the unconfirmed write, and it is not sent back.

Read `poll`, `webhooks` and `ingest` first. `medmost.sync.matching` finds the pair of a record.

- `single_record` has the rules that `ingest` applies to each record.
- `failed_records` holds a record that causes an unexpected exception, so that the others continue.
- `new_records` is the fast path for previously unknown records.
- `ranges` and `linked_patients` serve lists that are read in parts or per patient.
- `quick_read` reads the last seconds of a list between two polling cycles.
- `unannounced` counts the changes that polls find while no webhook arrives.
- `fhir_state` gives the FHIR connector the stored state that it needs to read records.
- `repair` reconciles the differences that an audit found.
"""
