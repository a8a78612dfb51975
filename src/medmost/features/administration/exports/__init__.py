"""Export of lists as CSV or XLSX files and as printable pages.

Provides the routes under `/exports/`, `/api/v1/exports/` and `/print/`. Every export is recorded in the
journal.
"""
