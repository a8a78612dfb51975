"""The rules for the time and status of an appointment.

- `table`: decides one action from the clinic's, the portal's and the agreed value.
- `values`: derives these values from a pair.
- `plans`: turns the action into writes.
- `answers`: the sentences that explain a decision to the citizen.
"""
