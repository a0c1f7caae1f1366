"""The manual of action/quorate_variables.py, which ansible-doc reads only from a module."""

DOCUMENTATION = """
module: quorate_variables
short_description: Check the operator's variables
description:
  - It checks that Ansible has read all of C(variables.yml), and can evaluate it for this host. It makes no
    connection, and no message has a value.
  - Register its result as C(quorate_variables_checked), where the other actions read it.
author: The Quorate maintainers
options:
  folder:
    description: The cluster's folder according to the inventory. If that is none, it is sought beside each
      inventory.
    type: str
    required: true
  backup_host:
    description: The host of the backup service, or nothing.
    type: str
    required: true
"""

RETURN = """
folder:
  description: The cluster's folder.
  type: str
program:
  description: The path or the name of quoratectl.
  type: str
seconds:
  description: The value of C(quorate_timeout).
  type: int
is_ssh_only:
  description: The value of C(quorate_ssh_only).
  type: bool
"""
