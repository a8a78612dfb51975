# kind: visit
# says: there is no value "done"
extends: visit
final: {status: [done]} # wrong
