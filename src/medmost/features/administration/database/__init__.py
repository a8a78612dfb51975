"""Maintenance of the state database: backup, restore, size reports and migration to PostgreSQL.

Provides the `medmost database` commands (`move`, `restored`, `size` and `retention`) and the logic behind
`medmost backup` and `medmost restore`.
"""
