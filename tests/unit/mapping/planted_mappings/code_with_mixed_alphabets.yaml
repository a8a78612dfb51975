# kind: policy
# error: mixes Russian and Latin letters (c)
extends: policy
fields:
  - name: status
    codes:
      active: {gosuslugi: Дейcтвует} # mistake
