# kind: slot
# error: style: grow requires `rows`
extends: slot
fields:
  - name: status
    style: grow
