"""See module_utils/quorate/data.py."""
from __future__ import annotations

from ansible.module_utils.basic import AnsibleModule
from ..module_utils.quorate.data import Data

DOCUMENTATION = """
module: quorate_move_aside
short_description: Move a stopped member's data aside, or back
description:
  - It only renames folders, and completes what an interrupted call has begun.
author: The Quorate maintainers
options:
  name:
    description: The folder, within the data directory, that gets the data.
    type: str
    required: true
  put_back:
    description: The folder whose data returns to its place. C(name) then gets what is in the way.
    type: str
  data_dir:
    description: The member's data directory.
    type: str
    required: true
  wal_dir:
    description: The directory of its log, if that is elsewhere.
    type: str
"""


def main() -> None:
    module = AnsibleModule({"name": {"required": True}, "put_back": {"default": ""},
                            "data_dir": {"required": True}, "wal_dir": {"default": ""}})
    given = module.params
    data = Data(given["data_dir"], given["wal_dir"])
    module.exit_json(changed=data.put_back(given["put_back"], given["name"]) if given["put_back"]
                     else data.move_aside(given["name"]))


if __name__ == "__main__":
    main()
