# kind: policy
# says: there is no format "snils dash", perhaps "snils dashed"?
extends: policy
fields:
  - name: snils
    gosuslugi: {as: snils dash} # wrong
