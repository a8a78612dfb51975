# kind: visit
# says: "Завершён" reads as "arrived", not "fulfilled"
extends: visit
fields:
  - name: status
    codes:
      arrived: {gosuslugi: Завершён}
      fulfilled: {gosuslugi: Прибыл} # wrong
