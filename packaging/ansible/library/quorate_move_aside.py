"""Moves a stopped member's data into the folder `name`; see module_utils/quorate/data.py.

With `put_back`, it instead returns the data of that folder to its place, and uses `name` for what is in the way.
"""
from __future__ import annotations

from ansible.module_utils.basic import AnsibleModule
from ansible.module_utils.quorate.data import Data


def main() -> None:
    module = AnsibleModule({"name": {"required": True}, "put_back": {"default": ""},
                            "data_dir": {"required": True}, "wal_dir": {"default": ""}})
    given = module.params
    data = Data(given["data_dir"], given["wal_dir"])
    module.exit_json(changed=data.put_back(given["put_back"], given["name"]) if given["put_back"]
                     else data.move_aside(given["name"]))


if __name__ == "__main__":
    main()
