# kind: visit
# says: perhaps "movedFrom"
extends: visit
moved_from: movedFrm # wrong
