"""The manual of action/quorate_command.py, which ansible-doc reads only from a module."""

DOCUMENTATION = """
module: quorate_command
short_description: Check the command that has started a playbook
description:
  - It fails without the inventory of C(quoratectl setup), and warns of tags that select no task.
  - It does neither if another playbook has imported ours.
author: The Quorate maintainers
"""
