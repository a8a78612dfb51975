"""Tables that find pairs by a fact in their encrypted bodies."""
