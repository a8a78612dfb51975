"""The activity and the problems of each clinic. It is read-only and contains no personal data.

- Command: `medmost clinics`.
- Page: `/clinics`.
- Table: `clinic_activity`, through `medmost.store.history.clinic_activity`.
"""
