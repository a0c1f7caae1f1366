"""The folder that `quoratectl setup` writes, as its inventory describes it."""
from __future__ import annotations

import functools
import json
import os
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from .env_file import EnvFile
from .refusal import Refusal

FIRST_CLUSTER = "main"


@dataclass(frozen=True)
class Service:
    """A member, or the backup service, which belongs to no cluster."""

    host: str  # its name in the inventory
    address: str
    name: str
    folder: str
    cluster: str = ""
    is_founder: bool = False
    client_url: str = ""
    peer_url: str = ""

    @property
    def unit(self) -> str:
        return "quorate" if self.cluster else "quorate-backup"


class Journal:
    """Small files in which the playbooks remember what the machines may forget, or what they have begun."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder

    def path(self, name: str) -> Path:
        self.folder.mkdir(mode=0o700, exist_ok=True)
        return self.folder / name

    def read(self, name: str) -> dict[str, Any] | None:
        path = self.folder / f"{name}.json"
        try:
            return dict(json.loads(path.read_text())) if path.exists() else None
        except (ValueError, TypeError) as error:
            raise Refusal(f"Cannot read {path}: {error}. Restore it from a copy.") from error

    def write(self, name: str, entry: dict[str, Any]) -> None:
        partial = self.path(f"{name}.part")
        with partial.open("w") as file:
            json.dump(entry, file)
            file.flush()
            os.fsync(file.fileno())
        partial.rename(self.path(f"{name}.json"))

    def remove(self, name: str) -> None:
        (self.folder / f"{name}.json").unlink(missing_ok=True)


class Layout:
    def __init__(self, folder: str, described: dict[str, Any]) -> None:
        if described.get("version") != 1:
            raise Refusal("Another release has written the inventory. Use that release's playbooks.")
        self.folder = Path(folder)
        self.journal = Journal(self.folder / "playbooks")
        self.primary: str = described["primary"]
        self.sources: dict[str, str] = described["sources"]  # of each cluster that began as a standby
        self.members = [Service(**member) for member in described["members"]]
        self.backup = Service(**described["backup"]) if described["backup"] else None

    @property
    def services(self) -> list[Service]:
        return self.members + ([self.backup] if self.backup else [])

    @property
    def clusters(self) -> list[str]:
        """Those that have members, the primary first."""
        names = dict.fromkeys(member.cluster for member in self.members)
        return sorted(names, key=lambda name: name != self.primary)

    def members_of(self, cluster: str) -> list[Service]:
        return [member for member in self.members if member.cluster == cluster]

    def sources_of(self, cluster: str) -> list[str]:
        """Its source, the source of that one, and so on."""
        chain: list[str] = []
        while cluster in self.sources and self.sources[cluster] not in chain:
            cluster = self.sources[cluster]
            chain.append(cluster)
        return chain

    def initial_cluster(self, cluster: str) -> str:
        return ",".join(f"{member.name}={member.peer_url}" for member in self.members_of(cluster))

    @functools.cached_property
    def record(self) -> dict[str, Any] | None:
        """That of `setup`. None: the operator keeps the folder `ca` elsewhere, or has encrypted it."""
        path = self.folder / "ca/setup.json"
        try:
            content = path.read_bytes()
            # sops leaves the keys of a JSON file readable, and encrypts only the values.
            return dict(json.loads(content)) if b'"holders"' in content and b'"ENC[' not in content else None
        except (FileNotFoundError, PermissionError):
            return None
        except (ValueError, TypeError) as error:
            raise Refusal(f"Cannot read {path}: {error}. Restore it from a copy.") from error

    @functools.cached_property
    def token(self) -> str:
        """All copies of this folder have it, and no other folder."""
        if self.record:
            return str(self.record["token"])
        texts = (self.read_folder(one).get("quorate.env", b"").decode(errors="replace") for one in self.members)
        return EnvFile(next(texts, "")).effective.get("ETCD_INITIAL_CLUSTER_TOKEN", "").partition("-")[0]

    def token_of(self, cluster: str) -> str:
        return self.token if cluster == FIRST_CLUSTER else f"{self.token}-{cluster}"

    def serials(self) -> set[int] | None:
        """Of all certificates that this folder has issued. None: they are unknown."""
        if not self.record:
            return None
        return {int(serial, 16) for one in self.record["holders"] for serials in one["serials"].values()
                for serial in serials}

    def revoked_members(self) -> set[tuple[str, str, str]]:
        """The name, the cluster's token and the peer URL of each."""
        def url_of(host: str, port: int) -> str:
            return f"https://[{host}]:{port}" if ":" in host else f"https://{host}:{port}"
        return {(one["name"], self.token_of(one.get("cluster", FIRST_CLUSTER)), url_of(one["host"], one["peer_port"]))
                for one in (self.record or {}).get("holders", []) if one["host"] and one["revoked_at"]}

    def read_folder(self, service: Service) -> dict[str, bytes]:
        folder = self.folder / service.folder
        if not folder.is_dir():
            raise Refusal(f"{folder} is missing. Put it back, or run `quoratectl setup --renew={service.name}`.")
        return {path.name: path.read_bytes() for path in sorted(folder.iterdir())
                if path.is_file() and not path.name.startswith(".")}
