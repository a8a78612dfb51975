"""The SQLite and PostgreSQL implementations of the state database."""
