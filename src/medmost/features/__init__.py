"""Application features, one package per feature.

Most features use the same module names:

- `schemas`: request and response types
- `service`: the functions that handle the requests
- `store`: queries on the feature's own tables
- `cli`: commands
- `views` and `templates/`: pages of the web console
- `api`: routes of the HTTP API

Helpers that several features share are in `common`.
"""
