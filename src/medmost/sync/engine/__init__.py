"""Scheduling and supervision of the background loops: polling, delivery and housekeeping.

`engine` starts and stops the loops for the `roles` of the process. `schedule` decides when each kind is
polled, `outages` tracks whether each system is reachable, and `housekeeping` purges expired data.

`live_settings` and `mapping_amendments` apply changes made at runtime. `mapping_versions` and
`channel_changes` detect configuration changes at startup, and `remap` applies a changed mapping to stored
records. `token_store` gives the system adapters access to the state database.
"""
