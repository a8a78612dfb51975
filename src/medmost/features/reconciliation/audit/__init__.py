"""Audit: an independent check that both systems contain the same data.

`compare` coordinates these steps:

1. `scan` reads all records of both systems, and `digest` reduces them to keyed digests.
2. `sql_compare` matches and compares the digests in DuckDB (`scratch_db`).
3. `known_state` filters out the differences that are already waiting for an operator, except the wrong
   copies that `copies` finds.
4. `documents` compares the registered documents with the document registry.
5. `confirmation` reads the remaining records again to rule out concurrent changes.

`sliced` runs the nightly audit instead: `coverage` chooses ranges of modification times, and `verify_range`
replaces the first two steps for each.

`service` handles the requests. `repair` plans and applies fixes, and `report` and `period_report` export the
results. `schedule` queues the nightly audit. `open_findings` stores the findings for their records and tasks,
and `findings_service` repairs them from the console.

- Commands: `medmost audit`
- Pages: `/runs`, `/runs/{what}/{id}`
- Tables: `audit_coverage`, `audit_finding`
"""
