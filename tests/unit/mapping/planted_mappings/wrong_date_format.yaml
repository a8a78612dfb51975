# kind: policy
# error: birth_date: gosuslugi: "29.02.2000" is read as "<invalid; expected: YYYY-MM-DD>"
extends: policy
fields:
  - name: birth_date
    gosuslugi: {as: date ISO}
    examples: [{value: 2000-02-29, gosuslugi: 29.02.2000}]
