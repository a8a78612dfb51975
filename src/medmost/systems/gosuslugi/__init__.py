"""The parts of the Gosuslugi client that a system definition cannot express.

- `system` and `orders` add details from the order API to the requests that the exchange API lists.
- `esia` obtains the organization's access token.
- `login`, `token_check` and `policy_holders` implement citizen login through ЕСИА.
- `events` and `smev3` send request status updates through СМЭВ 3.
"""
