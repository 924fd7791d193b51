"""What the active controller decides: pure functions from state and request to records.

`controller.py` is what its host calls: `decide` gives a `Decision` (records and a response), and
`replay` alone changes state. `commands.py` lists the commands and the function that decides each.
`replicas` has the rules for ISR, leaders and placement, `nodes` the life of brokers and
controllers, `access` what concerns users. `periodic_tasks.py` is what no request asks for,
`activation.py` what a controller writes when it becomes active.
"""
