"""Safety stops, which hold writes until an operator has reviewed the cause.

- `safety_stops`: too many deletes or changes in one counting period.
- `environment`: a test system in place of production, or another system at the same address.
- `ping_pong`: values that both systems repeatedly revert.
"""
