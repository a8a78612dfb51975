# kind: policy
# error: last_name: the example is "Воробьёва", but the value in sample.gosuslugi is "Алёна"
extends: policy
fields:
  - name: last_name
    gosuslugi: {at: Имя} # mistake
  - name: first_name
    gosuslugi: {at: Фамилия}
