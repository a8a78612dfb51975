"""The patient page: the link, the policy numbers, and whether the citizen sees each record."""
