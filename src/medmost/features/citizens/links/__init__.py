"""Management of the links between ЕСИА accounts and policies, including paper consents.

- Commands: `medmost link` (`add`, `import`, `list`, `follow`, `confirm`, `revoke`).
- Pages: `/links`. The API is at `/api/v1/links`.
- Tables: none of its own. Links are stored through `store.links`.
"""
