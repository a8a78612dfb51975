"""The synchronization status: the overview, traffic statistics and the shift report.

`collect` gathers the status, `attention` groups the problems that need an operator, and `presenters` formats
both for the console.

- Commands: `medmost status`, `medmost sync`, `medmost shift`
- Pages: `/`, `/wall`, `/shift`, with live updates from `/events` and `/counts`
- API: `/api/v1/traffic`, `/api/v1/marks/{of}`
- Tables: `monthly_count`, which the engine fills
"""
