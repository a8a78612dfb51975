"""A city-sized benchmark on PostgreSQL (`make city`): migration, idle time, peak traffic and audits.

The simulator holds its world in memory and applies every rule of both systems, so it cannot reach this size.
`population` generates the records instead, and `systems` serves them with only the calls that medmost needs.
`phases` runs the real `medmost` commands against them and measures their processes.
"""
