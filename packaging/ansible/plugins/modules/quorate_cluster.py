"""The manual of action/quorate_cluster.py, which ansible-doc reads only from a module."""

DOCUMENTATION = """
module: quorate_cluster
short_description: Take one step on a cluster, as its administrator
description:
  - It runs quoratectl on the control machine or, with C(quorate_ssh_only), on the task's host if that is a member's
    machine. The administrator's key is then only in that machine's memory, for one call.
  - Each step may be repeated.
author: The Quorate maintainers
options:
  step:
    description: The step.
    type: str
    required: true
    choices: [survey, add_user, save_seed, save_snapshot, await_turn, try_write, add_member, promote,
              remove_member, begin_restore, forget_restore, report]
  arguments:
    description: The arguments of the method of that name in C(module_utils/quorate/operations.py).
    type: dict
"""
