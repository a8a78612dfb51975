"""Review the comparisons from the `shadow` and `double-entry` rollout stages.

During double entry, clerks enter each record in both systems, and `sync.double_entry` compares the second
entry with the write that medmost would have sent. This package lets a clerk give a verdict on each
difference, lists the entries that users must correct, and reports error rates. It also lists the
citizens' bookings that await an entry in EMIAS.

- Commands: `medmost entries list|show|judge|corrections|needed|numbers`.
- Pages: `/entries`, `/entries/corrections`. The API is under `/api/v1/entries`.
- Tables: `comparison`, through `store.controls.comparisons`.
"""
