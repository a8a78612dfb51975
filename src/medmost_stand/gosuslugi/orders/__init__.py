"""The order API (`/api/gusmev`). `build.py` assembles it."""
