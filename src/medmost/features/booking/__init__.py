"""Lets citizens book a doctor on Gosuslugi: the hub КУ ФЭР asks, medmost answers.

Read in this order:

1. `door` takes a call, and says by the stage of visits who answers it: medmost, or the service that does so
  today.
2. `directory` answers questions (whose policy, which clinics, doctors and times) from the state alone.
3. `bookings` books and cancels at EMIAS while the citizen waits. What the citizen was told is what Gosuslugi
  shows, as
   far as the merge is concerned: whatever EMIAS does against it is put right like any other difference.
4. `held_visits` shows the rest of medmost those visits as Gosuslugi's records.
"""
