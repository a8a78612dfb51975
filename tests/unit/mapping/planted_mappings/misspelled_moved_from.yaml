# kind: visit
# error: did you mean "movedFrom"?
extends: visit
moved_from: movedFrm # mistake
