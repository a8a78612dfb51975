# kind: visit
# error: unknown value "done"
extends: visit
final: {status: [done]} # mistake
