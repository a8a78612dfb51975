# kind: policy
# error: mixes Russian and Latin letters (a)
extends: policy
fields:
  - name: last_name
    gosuslugi: {at: Фaмилия} # mistake
