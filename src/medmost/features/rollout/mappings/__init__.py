"""Inspection, testing and approval of field mappings, and handling of schema drift.

Provides the `medmost mapping` commands (`check`, `try`, `docs`, `schema`, `diff`, `apply`, `crosswalk`,
`drift` and `show`) and the `/mappings` and `/drift` pages.
"""
