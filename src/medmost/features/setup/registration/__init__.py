"""Guide an administrator through registering the installation with the services that its channels use.

The wizard collects the organization's details and credentials (`questions`), creates the signing key and
certificate request (`certificate_request`), stores the `answers` through `config_editor`, writes the
application `forms` and reports the remaining `steps`. It can register with the simulator
automatically (`registration`).

- Commands: `medmost access`.
- Pages: none.
- Tables: none. All progress is stored in the configuration directory.
"""
