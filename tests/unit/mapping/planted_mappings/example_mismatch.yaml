# kind: policy
# error: is read as "1985-03-15" instead of "1985-03-16"
extends: policy
fields:
  - name: birth_date
    examples: [{value: 1985-03-16, gosuslugi: 15.03.1985}] # mistake
