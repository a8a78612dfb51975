"""Persistence layer for the state database, on SQLite or PostgreSQL.

Queries are plain functions that take a `Transaction`. The caller runs them through `Database.read` or
`Database.write`.

* `backends`: the SQLite and PostgreSQL implementations of `Database`.
* `schema` and `migrations`: table definitions and Alembic migrations.
* `records`: pairs, deliveries, conflicts, links and polling cursors.
* `controls`: stages, safety stops, mapping versions and other state that restricts writes.
* `history`: the journal, counters, events and incidents.
* `channels`: bookings, signed documents and policy checks.
"""
