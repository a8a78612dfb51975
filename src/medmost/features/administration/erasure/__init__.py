"""Erasure of a patient's data on request, with a certificate of destruction.

Provides the `medmost erase` command, the `/links/erase` page, certificate downloads under `/links/acts/` and
the corresponding API routes.
"""
