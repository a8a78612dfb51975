"""Verify the policies of linked patients against ФЕРЗЛ, the federal registry of insured persons.

The registry is only advisory: it writes to neither system, makes no decisions and never blocks
synchronization. The modules are best read in this order:

1. `schedule` decides which policies to check, and when.
2. `results` acts on a response: it rereads a policy from EMIAS, notifies an operator, or extends a link to
   the patient's new policy.
3. `checker` is the background job that sends one query at a time through `client`.

The feature has no commands or pages of its own. Its table is `policy_check`.
"""
