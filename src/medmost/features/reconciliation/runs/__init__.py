"""Long-running jobs: the queue, progress and reports that audits, migration plans and migrations share.

`slices` divides a run among the workers. The features `audit` and `migration` do the work, and
`server.run_scheduler` starts the queued runs.

- Commands: `medmost runs`
- API: `/api/v1/runs/{what}`
- Tables: `run`, `run_slice`
"""
