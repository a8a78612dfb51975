"""The connector for FHIR R4 servers.

`client` and `listing` read resources, `graph` resolves their references, and `normalize` rewrites each
resource into the single form that `fhir-r4/kinds` maps. `write_back` and `slots` handle writes.
"""
