"""Moves a stopped member's data into the folder `name` within `data_dir`, and its log likewise within `wal_dir`.

It deletes nothing, and moves nothing to another file system. The folder in `data_dir` appears last. If it exists, the
move is complete, and the data that is there now belongs to a later start and stays.
"""
from __future__ import annotations

import os
from pathlib import Path

from ansible.module_utils.basic import AnsibleModule


def move(paths: list[Path], folder: Path) -> None:
    folder.mkdir(mode=0o700, exist_ok=True)
    for path in paths:
        path.rename(folder / path.name)


def main() -> None:
    module = AnsibleModule({"name": {"required": True}, "data_dir": {"required": True}, "wal_dir": {"default": ""}})
    name, data = module.params["name"], Path(module.params["data_dir"])
    if (data / name).exists():
        module.exit_json(changed=False)
    wal = Path(module.params["wal_dir"])
    if module.params["wal_dir"] and wal.is_dir() and not wal.is_relative_to(data / "member"):
        move([path for path in wal.iterdir() if not path.name.startswith(("old-", "lost+found"))], wal / name)
    data.mkdir(mode=0o700, parents=True, exist_ok=True)
    move([path for path in (data / "member", data / "member.tmp") if path.exists()], data / f"{name}.part")
    (data / f"{name}.part").rename(data / name)
    os.sync()
    module.exit_json(changed=True)


if __name__ == "__main__":
    main()
