"""Guide an administrator through registering the installation with Gosuslugi and EMIAS.

The wizard collects the organization's details and credentials (`questions`), creates the signing key and
certificate request (`certificate_request`), updates the configuration (`config_editor`) and reports the
remaining `steps`. It can register with the simulator automatically (`registration`).

- Commands: `medmost access`.
- Pages: none.
- Tables: none. All progress is stored in the configuration directory.
"""
