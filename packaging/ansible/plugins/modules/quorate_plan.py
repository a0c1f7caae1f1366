"""The manual of action/quorate_plan.py, which ansible-doc reads only from a module."""

DOCUMENTATION = """
module: quorate_plan
short_description: Decide what a run does on each machine
description:
  - It compares the inventory, each host's C(quorate_input) and the clusters' status in C(quorate_surveys). It runs
    on the control machine, and changes no machine.
  - The result has settings, which may be secret. Use C(no_log).
author: The Quorate maintainers
options:
  request:
    description: What the operator has asked for, such as C(create), C(replace), C(remove), C(snapshot) and
      C(consent).
    type: dict
    required: true
  errors:
    description: The errors of each cluster at the start of the run, if this is not its first plan.
    type: dict
"""

RETURN = """
plan:
  description: The C(steps) of each host, the C(refusals) that stop the run, and the C(failures) that fail it at
    its end.
  type: dict
"""
