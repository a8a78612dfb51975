# kind: policy
# error: the path "insurer.code.value" overlaps with the path of the field insurer_code
extends: policy
fields:
  - name: insurer_name
    emias: {at: insurer.code.value} # mistake
