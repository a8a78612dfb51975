"""Outbound synchronization: write pending changes to Gosuslugi and EMIAS.

The `delivery` table is a transactional outbox. The transaction that finds one side of a pair out of date also
inserts a delivery for that side, so a crash cannot lose the change. A delivery has no payload. The write is
computed from the current state of the pair when the delivery is claimed, so several changes result in one
request with the latest values (rule: delivery-while-behind).

A worker claims due deliveries in a transaction (`claim`). Each claim takes a lease and assigns a new fencing
token. The same transaction runs the three-way merge and stores the planned write (`requests`), so every
request is recorded before it is sent (rule: recorded-before-sent). If the worker dies, the lease ends and the
delivery can be claimed again. A response that belongs to a lost lease is ingested as an observation, but it
cannot confirm the write (rule: one-request-at-a-time). A write that the rate limit has delayed is checked
again just before it is sent (`send_guard`). A write that must wait returns to the outbox (`deferrals`).

Writes are idempotent (`send`). Every write has an idempotency key. Updates and deletes are conditional on the
expected version of the record. A create includes an origin ID that identifies its pair, and it is preceded by
a search for the natural key so that an existing record is matched instead of duplicated. The search is
skipped if the database proves that no such record exists (`create_search`).

A write that gets no response may still have been applied, so the next attempt starts with a read-back
(rule: look-before-repeat). For a create, the worker searches by origin ID and by natural key, and resends the
identical request only if it finds nothing. For an update or a delete, the worker reads the record and merges
again. A version conflict also causes a read-back and a new merge (`read_backs`).

Results are committed in batches (`results`). A successful write updates the baseline of exactly the fields
that it sent (rule: settle-per-field). A transient failure is retried with exponential backoff and jitter, and
never earlier than the system's `Retry-After` allows. A rejected write is held for manual review, unless its
cause may be temporary or the kind defines an `on_refused` action. A delivery that is still failing after 72
hours becomes a failed delivery (`write_errors`). Its retries stop if it is a create, and continue if it is an
update or a delete (rule: failing-writes-age).

One loop per side drives these steps (`deliver`). By default, an in-process signal wakes the loop, which also
polls the outbox every second. If a message broker is configured, `broker_relay` publishes the pair IDs of due
deliveries and `broker_consumer` receives them. The database remains the source of truth: a message only
prompts a claim, so duplicates are harmless, and workers poll the outbox if the broker is unavailable.

`attempt` names the ways in which a delivery continues after a result. `send_slots` limits the number of
concurrent requests, and `smev_replies` processes rejections that arrive asynchronously through SMEV.
`failed_deliveries` turns a delivery that causes an unexpected exception into a failed delivery.
"""
