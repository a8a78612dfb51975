"""Shared infrastructure for pages and API routes: access control, rendering, filters and parameters."""
