"""Scheduling and supervision of the background loops: polling, delivery and housekeeping.

`engine` starts and stops the loops for the `roles` of the process. `schedule` decides when each kind is
polled, `outages` tracks whether each system is reachable, and `housekeeping` purges expired data.
`live_settings` applies changes made at runtime, and `recovery` handles a database that went back in time.
`token_store` gives the system adapters access to the state database.
"""
