"""Browse, export and verify the journal, medmost's tamper-evident audit log.

`store.history.journal` writes the hash-chained entries. This package periodically signs the chain heads
(`checkpoints`), timestamps them (`rfc3161`) and copies them to another machine (`anchoring`). `export` writes
a file that a third party can verify with only the public key.

- Commands: `medmost journal verify|export|key`.
- Pages: `/journal`.
- Tables: `signed_checkpoint`.
"""
