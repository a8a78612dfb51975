"""Setup: connect medmost to its systems, and verify the connection.

- `registration`: obtain credentials and a signing certificate for Gosuslugi and EMIAS (`medmost access`).
- `connect`: draft, validate and try the system file that describes a clinic's API (`medmost system`).
- `checks`: diagnose the connections, credentials and settings, and warn about them (`medmost check`).
- `acceptance`: run acceptance tests with test records against the real systems (`medmost accept`).
"""
