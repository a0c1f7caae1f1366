"""See module_utils/quorate/check.py."""
from __future__ import annotations

import base64
import json

from ansible.module_utils.basic import AnsibleModule
from ..module_utils.quorate.check import check_change

DOCUMENTATION = """
module: quorate_check
short_description: Ask the installed server what it makes of new settings
description:
  - It changes nothing.
author: The Quorate maintainers
options:
  request:
    description: The arguments of C(check_change) in C(module_utils/quorate/check.py), for each change. It is a JSON
      list in base64, so that Ansible hides it as one value, and still shows why a task has failed.
    type: str
    required: true
"""

RETURN = """
error:
  description: Why the member would refuse the settings, or nothing.
  type: str
new_warnings:
  description: The server's warnings about the new settings, without those about the old ones.
  type: list
"""


def main() -> None:
    module = AnsibleModule({"request": {"required": True, "no_log": True}}, supports_check_mode=True)
    results = [check_change(**change) for change in json.loads(base64.b64decode(module.params["request"]))]
    module.exit_json(error="; ".join(error for error, _ in results if error),
                     new_warnings=[text for _, warnings in results for text in warnings])


if __name__ == "__main__":
    main()
