"""Long-running jobs: audits, migration plans and migrations.

`audit` and `migration` do the work, and `slices` shares it among workers. The modules in this package queue
and schedule runs, track their progress and store their reports.

- Commands: `medmost audit`, `medmost migrate`, `medmost runs`
- Pages: `/runs`, `/runs/{what}/{id}`
- API: `/api/v1/runs/{what}`
- Tables: `run`, `run_slice`, `audit_coverage`
"""
