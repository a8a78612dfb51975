"""The activity, the problems and the connection of each clinic. It contains no personal data.

- Commands: `medmost clinics`, with `connect`, `reject` and `disconnect`.
- Page: `/clinics`.
- Table: `clinic_activity`, through `medmost.store.history.clinic_activity`.
"""
