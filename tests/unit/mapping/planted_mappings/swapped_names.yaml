# kind: policy
# says: last_name: the example is "Воробьёва", but sample.gosuslugi reads as "Алёна"
extends: policy
fields:
  - name: last_name
    gosuslugi: {at: Имя} # wrong
  - name: first_name
    gosuslugi: {at: Фамилия}
