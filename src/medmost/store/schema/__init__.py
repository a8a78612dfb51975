"""Table definitions of the state database, and the code that runs its migrations."""
