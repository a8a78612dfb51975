"""Administration: staff accounts, the database and its keys, and the duties of data protection.

- `users`: console accounts and their roles, and the staff's sign-in, second-factor and profile pages.
- `database`: back up and restore medmost's own database, report its size, and move it to PostgreSQL.
- `keys`: rotate the encryption keys, and reload changed secrets.
- `journal`: browse, sign, export and verify the tamper-evident log of who did what.
- `erasure`: erase a patient's data on request, and issue the certificate of destruction.
- `exports`: download lists and reports as CSV or XLSX files, or print them.
"""
