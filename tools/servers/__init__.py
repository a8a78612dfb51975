"""The test servers that `tools/services.py` starts.

- `single_nodes`, `clusters`, `fhir`, `vault`, `tls` and `deployed` each start one group of servers.
- `startup` finds a server's program, port and directory, and waits until the server is ready.
- `background` starts and stops the processes.
"""
