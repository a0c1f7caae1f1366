"""See module_utils/quorate/lock.py. The action plugin of this name adds the options `run` and `replaces`."""
from __future__ import annotations

from pathlib import Path

from ansible.module_utils.basic import AnsibleModule
from ..module_utils.quorate.lock import LOCK_FILE, release, take

DOCUMENTATION = """
module: quorate_lock
short_description: Keep other runs away from a machine
description:
  - A run is a process of ansible-playbook. Its lock is taken over without consent only if this control machine can
    see that the process has ended, and never because time has passed. A reboot ends the lock.
author: The Quorate maintainers
options:
  state:
    description: Whether this run takes or releases the lock.
    type: str
    choices: [present, absent]
    default: present
"""

RETURN = """
holder:
  description: The other run that holds the lock, if any.
  type: dict
"""


def main() -> None:
    module = AnsibleModule({"run": {"type": "dict", "default": {}},
                            "replaces": {"type": "list", "elements": "str", "default": []},
                            "state": {"choices": ["present", "absent"], "default": "present"}})
    holder = {}
    if module.params["state"] == "present":
        holder = take(Path(LOCK_FILE), module.params["run"], module.params["replaces"])
    else:
        release(Path(LOCK_FILE), module.params["run"])
    module.exit_json(holder=holder)


if __name__ == "__main__":
    main()
