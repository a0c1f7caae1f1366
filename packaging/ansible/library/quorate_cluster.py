"""Takes one `step` of module_utils/quorate/operations.py with its `arguments`. It runs on the control machine."""
from __future__ import annotations

from ansible.module_utils.basic import AnsibleModule
from ansible.module_utils.quorate.layout import Layout
from ansible.module_utils.quorate.operations import Operations
from ansible.module_utils.quorate.refusal import Refusal


def main() -> None:
    module = AnsibleModule({"folder": {"required": True},
                            "layout": {"type": "dict", "required": True},
                            "program": {"required": True},
                            "seconds": {"type": "int", "required": True},
                            "step": {"required": True},
                            "arguments": {"type": "dict", "default": {}}})
    given = module.params
    try:
        operations = Operations(Layout(given["folder"], given["layout"]), given["program"], given["seconds"])
        result = getattr(operations, given["step"])(**given["arguments"])
    except Refusal as refusal:
        module.fail_json(msg=str(refusal))
    module.exit_json(**{"changed": True, **result})


if __name__ == "__main__":
    main()
