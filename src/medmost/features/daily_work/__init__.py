"""Daily work: monitor the service, find the work that it needs from staff, and control its pace.

- `status`: the overview page, `medmost status`, traffic statistics and the shift report.
- `tasks`: the list of all open work, grouped by who must act, with owners, notes and letters to clinics.
- `notifications`: alert contacts about incidents by email or messenger, with escalation and silences.
- `patients`: the patient page, which explains whether a citizen sees each record, and the outdated copies.
- `clinics`: the activity of each clinic, and connecting or disconnecting a clinic.
- `safety_stops`: review and release the stops that hold a suspicious mass change or deletion.
- `bulk`: apply one action to many records, with a preview and a second user's approval.
- `schedule`: change polling intervals, rate limits and maintenance windows at run time, and poll now.

The actions on a single record, such as resolving a conflict, are in `records`.
"""
