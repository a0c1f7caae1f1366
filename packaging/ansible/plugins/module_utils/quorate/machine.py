"""What the module quorate_facts finds on a machine, and where the playbooks keep files there."""
from __future__ import annotations

import codecs
import hashlib
from dataclasses import dataclass, field

# The variables of a first start, which make a member found a cluster, join one or restore a snapshot. systemd deletes
# this file once the member serves, and so does a reboot. Every other start has ETCD_INITIAL_CLUSTER_STATE=existing.
FIRST_START_FILE = "/run/quorate-first-start.env"
SNAPSHOT_FILE = "/var/backups/quorate-first-start.db"
# A founder has this drop-in until it has served, also after a reboot; see tasks/start.yml.
FOUNDING_FILE = "/etc/systemd/system/quorate.service.d/founding.conf"
# See folder_state.py.
FOLDER_RECORD = ".folder-state.json"
LIMITS_FILE = "limits.toml"
# Has the digest of the limits.toml that the playbooks delivered last.
LIMITS_RECORD = ".limits.toml.sha256"
DEFAULT_DATA_DIR = "/var/lib/quorate"


def digest(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()


def has_settings(toml: bytes) -> bool:
    lines = toml.removeprefix(codecs.BOM_UTF8).splitlines()
    return any(line.strip() and not line.strip().startswith(b"#") for line in lines)


@dataclass
class Machine:
    identity: str = ""  # equal for two hosts of the inventory that are one machine
    python: str = ""  # the interpreter that Ansible uses there

    # The installation
    program: str = ""  # empty: there is none
    version: str = ""
    package_kind: str = ""  # "deb" or "tarball"
    has_group: bool = False

    # The service
    state: str = "inactive"  # systemd's ActiveState
    is_enabled: bool = False
    unit_values: dict[str, str] = field(default_factory=dict)  # from Environment=
    writable: list[str] = field(default_factory=list)  # from ReadWritePaths=
    unsupported: str = ""  # a change of the unit that hides settings from the playbooks
    running_values: dict[str, str] | None = None  # the environment of its process
    runs_old_program: bool = False
    awaits_first_start: bool = False
    has_snapshot: bool = False
    is_founding: bool = False  # it has FOUNDING_FILE

    # Its file in /etc/default; see EnvFile
    has_block: bool = False
    block: dict[str, str] = field(default_factory=dict)
    own_values: dict[str, str] = field(default_factory=dict)
    effective: dict[str, str] = field(default_factory=dict)

    # Its folder in /etc/quorate, by file name
    digests: dict[str, str] = field(default_factory=dict)
    public_texts: dict[str, str] = field(default_factory=dict)  # certificates, revocations, limits and the two records
    has_limits: bool = False  # limits.toml has more than comments

    plugins_file: str = ""  # the one that the member reads; empty: none
    plugins_digest: str = ""
    has_packaged_plugins: bool = True  # that file is missing, or as the package has it

    has_data: bool = False
    is_refused: bool = False  # it keeps starting with other data than the cluster knows, as after a lost disk
    old_data: list[str] = field(default_factory=list)  # the folders to which data was moved aside
    old_members: list[str] = field(default_factory=list)  # those that have a member's data, or a part of it

    @property
    def is_running(self) -> bool:
        return self.state not in ("inactive", "failed")
