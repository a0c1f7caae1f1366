"""Makes this machine's lock `present` or `absent` for a `run`, which the action plugin of this name describes.

It returns the `holder` if that is another run, unless `replaces` has its ID. A reboot ends the lock.
"""
from __future__ import annotations

from pathlib import Path

from ansible.module_utils.basic import AnsibleModule
from ansible.module_utils.quorate.lock import LOCK_FILE, release, take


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
