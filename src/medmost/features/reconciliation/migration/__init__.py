"""Migration: the initial synchronization of two systems that already contain data.

`service` runs or resumes a migration. `dry_run` plans one on a temporary copy of the database
(`scratch_copy`), and `report` exports the plan. `cli` defines `medmost migrate`.
"""
