"""Random intrusions, and what remains of them after the commands that Keystead prints.

`incident.py` has the order of events. The responder knows nothing of the world, and the judge
reads nothing that the responder was told.
"""
