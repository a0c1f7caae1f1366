"""Replaces the playbooks' `block` in the environment file at `path`, and drops other lines of the `absorbed`."""
from __future__ import annotations

import os
import tempfile
from pathlib import Path

from ansible.module_utils.basic import AnsibleModule
from ansible.module_utils.quorate.env_file import EnvFile


def main() -> None:
    module = AnsibleModule({"path": {"required": True},
                            "block": {"type": "dict", "required": True},
                            "absorbed": {"type": "list", "elements": "str", "default": []}})
    path = Path(module.params["path"]).resolve()
    # The operator's lines keep their bytes, whatever their encoding.
    old = path.read_bytes() if path.exists() else b""
    text = EnvFile(old.decode(errors="surrogateescape")).with_block(module.params["block"], module.params["absorbed"])
    new = text.encode(errors="surrogateescape")
    if new != old:
        # The new file is private, because a setting may be a password. Only systemd needs to read it.
        with tempfile.NamedTemporaryFile(dir=path.parent, prefix=".quorate-", delete=False) as file:
            file.write(new)
            file.flush()
            os.fsync(file.fileno())
        os.replace(file.name, path)
    module.exit_json(changed=new != old)


if __name__ == "__main__":
    main()
