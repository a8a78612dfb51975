"""Rollout stages, promotion criteria (gates) and pauses.

A kind's stage determines how much of it medmost writes. `transitions` changes stages, `gate` evaluates the
promotion criteria, and `monitor` supervises the kinds that are on trial. `pauses` suspends deliveries, and
`channels` prepares a kind for a change of channel.

- Commands: `medmost stage`, `medmost gate`, `medmost channel`, `medmost pause`, `medmost resume`
- Pages: `/stages`, `/gates/{kind}`
- API: `/api/v1/gates/{kind}`
- Tables: none of its own. Stages, trials and proposals are stored by `store.controls`. Pause details and the
  latest audit results are rows in `setting`.
"""
