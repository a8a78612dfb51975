"""Render and parse document files (СЭМД, CDA R2). The built-in templates are in `documents/`."""
