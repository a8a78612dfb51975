# kind: visit
# error: health data is transferred only for linked policies
extends: visit
personal: false # mistake
