"""Federal services: the channels to the state's registries and booking hub.

- `documents`: render results and vaccinations as signed documents (СЭМД) with the codes of the official
  dictionaries, and register them in РЭМД.
- `booking`: answer the booking hub, КУ ФЭР, through which citizens find free slots, book and cancel visits.
- `insurance`: check the policies of linked patients in ФЕРЗЛ, the registry of insured persons.
"""
