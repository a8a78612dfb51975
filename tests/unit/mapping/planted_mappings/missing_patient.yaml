# kind: result
# error: a data type with personal: true must specify `patient`
extends: result
patient: null
