# kind: policy
# error: the example is "male", but the value in sample.emias is "female"
extends: policy
sample: {emias: {sex: F}}
