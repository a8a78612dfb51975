"""Rotate the encryption keys of the state database, and reload secrets without a restart.

`service` coordinates a rotation. `key_file` replaces the master key file, `rotation` creates new data keys
and rebuilds the blind indexes, and `reencrypt` rewrites the encrypted columns. `secret_reload` applies
changed secrets and warns before they expire.

- Commands: `medmost key rotate|people`.
- Pages: none.
- Tables: none of its own. A rotation updates every table with encrypted columns or blind indexes.
"""
