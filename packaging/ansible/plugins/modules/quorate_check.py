"""See module_utils/quorate/check.py."""
from __future__ import annotations

import base64
import json
from typing import Any

from ansible.module_utils.basic import AnsibleModule
from ..module_utils.quorate.check import check_change, check_names, check_start

DOCUMENTATION = """
module: quorate_check
short_description: Ask the installed server whether it would start with new settings
description:
  - It changes nothing. With the C(present) settings, it reports only what the change brings. Without an
    C(environment) or C(limits), it checks only the C(new_names).
author: The Quorate maintainers
options:
  request:
    description: Any of C(environment), C(new_names), C(present), C(awaits_files), C(first_start), C(plugins),
      C(limits) and C(plugins_file). It is a JSON object in base64, so that Ansible hides it as one value, and still
      shows why a task has failed.
    type: str
    required: true
"""

RETURN = """
error:
  description: Why the member would refuse the settings, or nothing.
  type: str
"""


def main() -> None:
    module = AnsibleModule({"request": {"required": True, "no_log": True}}, supports_check_mode=True)
    given: dict[str, Any] = {"environment": {}, "new_names": [], "present": {}, "awaits_files": False,
                             "first_start": {}, "plugins": "", "limits": "", "plugins_file": "",
                             **json.loads(base64.b64decode(module.params["request"]))}
    error = check_names(given["new_names"])
    if not error and given["present"]:
        error = check_change(given["present"], given["environment"], given["plugins_file"], given["plugins"],
                             given["awaits_files"])
    elif not error and (given["environment"] or given["limits"]):
        error = check_start(given["environment"], given["first_start"], given["plugins_file"], given["plugins"],
                            given["limits"])
    module.exit_json(error=error)


if __name__ == "__main__":
    main()
