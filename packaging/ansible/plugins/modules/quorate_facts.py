"""Inspects the installation of one service. The action plugin of this name takes the lock, and adds its own options."""
from __future__ import annotations

import dataclasses
import grp
import os
import re
import shlex
import shutil
import sys
from pathlib import Path

from ansible.module_utils.basic import AnsibleModule
from ..module_utils.quorate.env_file import EnvFile
from ..module_utils.quorate.machine import (DEFAULT_DATA_DIR, FIRST_START_FILE, FOLDER_RECORD, FOUNDING_FILE,
                                            LIMITS_FILE, LIMITS_RECORD, SNAPSHOT_FILE, Machine, digest, has_settings)

DOCUMENTATION = """
module: quorate_facts
short_description: Lock and inspect a machine
description:
  - It changes nothing but the lock. Register its result as C(quorate_input), where the plan reads it.
  - The result has settings, which may be secret. Use C(no_log).
author: The Quorate maintainers
options:
  unit:
    description: The systemd unit of the service.
    type: str
    required: true
  folder:
    description: The folder of its keys and certificates.
    type: str
    required: true
  consent:
    description: The words of consent, which may name the holder of the lock.
    type: str
    required: true
  wanted:
    description: The host's C(address), C(package), C(settings), C(host_settings) and C(plugins), for the plan.
    type: dict
    required: true
"""

RETURN = """
facts:
  description: The installed version, settings and files, and the state of the service and of its data.
  type: dict
error:
  description: Why the machine could not be inspected, or nothing.
  type: str
lock_holder:
  description: The other run that holds the lock, if any.
  type: dict
"""


def read(path: Path) -> bytes:
    return path.read_bytes() if path.is_file() else b""


def identify() -> str:
    """Cloned machines share a machine ID, and containers a boot ID. But neither share /etc within one boot."""
    etc = os.stat("/etc")
    return digest(read(Path("/proc/sys/kernel/random/boot_id")) + read(Path("/etc/machine-id"))
                  + f"{etc.st_dev} {etc.st_ino}".encode())


def inspect_program(module: AnsibleModule, machine: Machine) -> None:
    # In the order of systemd's search.
    program = shutil.which("quorate", path="/usr/local/bin:/usr/bin")
    if not program:
        return
    machine.program = os.path.realpath(program)
    machine.version = "".join(re.findall(r"^quorate (\S+)", module.run_command([program, "--version"])[1], re.M))
    state = ""
    if shutil.which("dpkg-query"):
        state = module.run_command(["dpkg-query", "--show", "--showformat=${db:Status-Status}", "quorate"])[1]
    is_deb = machine.program == "/usr/bin/quorate" and state not in ("", "not-installed", "config-files")
    machine.package_kind = "deb" if is_deb else "tarball"
    if is_deb and state != "installed":
        machine.version = ""  # dpkg was interrupted


def inspect_service(module: AnsibleModule, unit: str, machine: Machine) -> None:
    properties = "ActiveState,UnitFileState,MainPID,Environment,EnvironmentFiles,ExecStart,ReadWritePaths"
    output = module.run_command(["systemctl", "show", f"--property={properties}", unit], check_rc=True)[1]
    pairs = [line.partition("=")[::2] for line in output.splitlines()]
    shown = dict(pairs)
    machine.state = shown["ActiveState"]
    machine.is_enabled = shown.get("UnitFileState") == "enabled"
    machine.unit_values = dict(word.partition("=")[::2] for word in shlex.split(shown.get("Environment", "")))
    machine.writable = [path.lstrip("-+") for path in shlex.split(shown.get("ReadWritePaths", ""))]
    machine.awaits_first_start = unit == "quorate" and os.path.exists(FIRST_START_FILE)
    machine.is_founding = unit == "quorate" and os.path.exists(FOUNDING_FILE)

    for name, value in pairs:
        if name == "EnvironmentFiles" and value.split(" (")[0] not in (f"/etc/default/{unit}", FIRST_START_FILE):
            machine.unsupported = "EnvironmentFile=" + value.split(" (")[0]
    command = "".join(re.findall(r"argv\[\]=(.*?) ;", shown.get("ExecStart", "")))
    if command and not re.fullmatch(r"(/usr(/local)?/bin/)?quorate(ctl backup run \$BACKUP_FLAGS)?", command):
        machine.unsupported = "its own ExecStart="

    process = Path("/proc", shown["MainPID"])
    try:
        words = (process / "environ").read_bytes().decode(errors="replace").split("\0")
        machine.running_values = dict(word.partition("=")[::2] for word in words if word)
        machine.runs_old_program = os.readlink(process / "exe").endswith(" (deleted)")
    except (FileNotFoundError, ProcessLookupError):
        machine.running_values = None


def inspect_folder(folder: Path, machine: Machine) -> None:
    for path in folder.glob("*"):
        machine.digests[path.name] = digest(read(path))
        if path.suffix in (".crt", ".crl") or path.name in (LIMITS_FILE, LIMITS_RECORD, FOLDER_RECORD):
            machine.public_texts[path.name] = read(path).decode(errors="replace")
    machine.has_limits = has_settings(read(folder / LIMITS_FILE))


def inspect_data(machine: Machine) -> None:
    values = {**machine.unit_values, **machine.effective}
    data = Path(values.get("ETCD_DATA_DIR") or DEFAULT_DATA_DIR)
    files = list(data.glob("member/**/*"))
    if values.get("ETCD_WAL_DIR"):
        files += Path(values["ETCD_WAL_DIR"]).glob("*.wal")
        machine.old_members = [path.parent.name for path in Path(values["ETCD_WAL_DIR"]).glob("old-*/*.wal")]
    # A refused start leaves only folders and empty locks.
    machine.has_data = any(path.name != "lock" and not path.is_dir() for path in files)
    machine.has_snapshot = os.path.exists(SNAPSHOT_FILE)
    machine.old_data = [path.name for path in data.glob("old-*")]
    machine.old_members = sorted({*machine.old_members,
                                  *(path.parent.name.removesuffix(".part") for path in data.glob("old-*/member"))})

    prefix = Path(machine.program or "/").parent.parent
    candidates = [data / "plugins.toml", prefix / "etc/quorate/plugins.toml"]
    if values.get("QUORATE_PLUGINS"):
        candidates = [Path(values["QUORATE_PLUGINS"])]
    elif prefix == Path("/usr"):
        candidates.append(Path("/etc/quorate/plugins.toml"))
    if found := next((path for path in candidates if path.is_file()), None):
        machine.plugins_file, machine.plugins_digest = str(found), digest(read(found))
        machine.has_packaged_plugins = read(found) == read(prefix / "share/doc/quorate/plugins.toml")


def is_refused(module: AnsibleModule) -> bool:
    """A wiped member that gets as far as asking the others leaves files that look like data."""
    log = module.run_command(["journalctl", "--unit=quorate", "--lines=200", "--output=cat", "--quiet"])[1]
    outcomes = [line for line in log.splitlines() if "fatal" in line or "ready to serve" in line]
    return bool(outcomes) and "has already been bootstrapped" in outcomes[-1]


def main() -> None:
    module = AnsibleModule({"unit": {"required": True}, "folder": {"required": True}}, supports_check_mode=True)
    unit = module.params["unit"]
    machine = Machine(identity=identify(), python=sys.executable)
    inspect_program(module, machine)
    inspect_service(module, unit, machine)
    inspect_folder(Path(module.params["folder"]), machine)
    try:
        machine.has_group = bool(grp.getgrnam(unit))
    except KeyError:
        machine.has_group = False
    settings = EnvFile(read(Path("/etc/default", unit)).decode(errors="replace"))
    machine.has_block, machine.block = settings.has_block, settings.block
    machine.own_values, machine.effective = settings.own_values, settings.effective
    if unit == "quorate":
        inspect_data(machine)
        machine.is_refused = machine.state == "activating" and is_refused(module)
    module.exit_json(machine=dataclasses.asdict(machine))


if __name__ == "__main__":
    main()
