# kind: policy
# says: the example is "male", but sample.emias reads as "female"
extends: policy
sample: {emias: {sex: F}}
