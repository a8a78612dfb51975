"""Carries a record from one system to the other.

Read in this order:

1. `poll` and `webhooks` hear of a change.
2. `absorb` takes it in: `find_pair` finds the pair it belongs to, and one transaction notes what is new.
   `newcomers` does so at once for records that nothing is known of.
3. `claim` takes a pair whose other side is behind, and works out the write.
4. `deliver` and `send` make the request, as many at a time as `send_slots` allows. `shown_form` keeps
   a document from being written back in a form that its system has given up.
5. `settle` notes what the answer means: level, try again, wait for another record (`waits`) or for an hour
   (`visit_hours`).

`patient_links` reads and forgets the records of people who are linked or no longer are. `broker_feed` and
`broker_relay` pass the work to other processes.
"""
