# kind: visit
# says: data about health crosses only for linked policies
extends: visit
personal: false # wrong
