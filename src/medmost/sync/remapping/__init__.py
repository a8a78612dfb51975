"""Apply a changed mapping or channel to the running service and its stored records.

`mapping_versions` and `channel_changes` detect changes at startup, and `mapping_amendments` applies those
made in the console. `remap` then works through the stored records in the background.
"""
