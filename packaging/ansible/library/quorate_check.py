"""Returns the `error` with which a member would refuse settings; see module_utils/quorate/check.py.

With the `present` settings, it reports only what the change brings. Without an `environment` or `limits`, it checks
only the `new_names`.
"""
from __future__ import annotations

from ansible.module_utils.basic import AnsibleModule
from ansible.module_utils.quorate.check import check_change, check_names, check_start


def main() -> None:
    module = AnsibleModule({"environment": {"type": "dict", "default": {}},
                            "new_names": {"type": "list", "elements": "str", "default": []},
                            "present": {"type": "dict", "default": {}},
                            "awaits_files": {"type": "bool", "default": False},
                            "first_start": {"type": "dict", "default": {}},
                            "plugins": {"default": ""},
                            "limits": {"default": ""},
                            "plugins_file": {"default": ""}}, supports_check_mode=True)
    given = module.params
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
