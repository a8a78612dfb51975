# kind: visit
# says: health data is transferred only for linked policies
extends: visit
personal: false # wrong
