# kind: policy
# says: birth_date: gosuslugi: "29.02.2000" reads as
extends: policy
fields:
  - name: birth_date
    gosuslugi: {as: date ISO}
