"""Asks ФЕРЗЛ, the register of insured people, whether the policies of linked people are still right.

The register is a witness: it writes to neither system, decides nothing, and nothing waits for it.
Read in this order:

1. `questions` says whom it is asked about, and when.
2. `answers` says what an answer leads to: a policy read anew at EMIAS, a notice,
  or a link that follows its person to a new policy.
3. `witness` asks, one question after the other.
"""
