"""Citizens: the consents that allow medmost to synchronize a person's records.

- `citizen`: the citizen's own pages: sign in through ЕСИА, give or withdraw consent, report a wrong record.
- `links`: links between Gosuslugi accounts and policies, which staff create from paper consents or import
  from lists, and then renew, confirm or revoke.

The erasure of a citizen's data is in `administration`.
"""
