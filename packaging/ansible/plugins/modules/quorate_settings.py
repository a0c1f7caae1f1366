"""See module_utils/quorate/env_file.py."""
from __future__ import annotations

import base64
import json
import os
import tempfile
from pathlib import Path

from ansible.module_utils.basic import AnsibleModule
from ..module_utils.quorate.env_file import EnvFile

DOCUMENTATION = """
module: quorate_settings
short_description: Write the playbooks' block of an environment file
description:
  - It replaces the file atomically, and keeps the operator's other lines.
author: The Quorate maintainers
options:
  path:
    description: The file.
    type: str
    required: true
  block:
    description: The variables. It is a JSON object in base64, so that Ansible hides it as one value, and still
      shows why a task has failed.
    type: str
    required: true
  absorbed:
    description: The names whose other lines are dropped.
    type: list
    elements: str
"""


def replace(path: Path, content: bytes) -> None:
    # The new file is private, because a setting may be a password. Only systemd needs to read it.
    descriptor, partial = tempfile.mkstemp(dir=path.parent, prefix=".quorate-")
    try:
        with open(descriptor, "wb") as file:
            file.write(content)
            file.flush()
            os.fsync(descriptor)
        os.replace(partial, path)
    finally:
        Path(partial).unlink(missing_ok=True)


def main() -> None:
    module = AnsibleModule({"path": {"required": True}, "block": {"required": True, "no_log": True},
                            "absorbed": {"type": "list", "elements": "str", "default": []}})
    block = json.loads(base64.b64decode(module.params["block"]))
    path = Path(module.params["path"]).resolve()
    # The operator's lines keep their bytes, whatever their encoding.
    old = path.read_bytes() if path.exists() else b""
    text = EnvFile(old.decode(errors="surrogateescape")).with_block(block, module.params["absorbed"])
    new = text.encode(errors="surrogateescape")
    if new != old:
        try:
            replace(path, new)
        except OSError as error:
            module.fail_json(msg=f"Cannot write {path}: {error.strerror}. Correct that, and repeat the run.")
    module.exit_json(changed=new != old)


if __name__ == "__main__":
    main()
