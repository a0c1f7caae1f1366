"""Finds the limits file that a member is to get. tools/ctl/setup/limits.h describes the files."""
from __future__ import annotations

import difflib
from pathlib import Path

from .layout import Layout, Service
from .machine import LIMITS_FILE, has_settings
from .refusal import Refusal


def _read(path: Path) -> bytes | None:
    return path.read_bytes() if path.exists() or path.is_symlink() else None


def limits_of(layout: Layout, member: Service) -> Path | None:
    """The file at the top of the folder. Without that, or if only the member's copy was edited, the member's."""
    shared_path, own_path = layout.folder / LIMITS_FILE, layout.folder / member.folder / LIMITS_FILE
    shared, own, base = map(_read, (shared_path, own_path, own_path.with_name(f".{LIMITS_FILE}.base")))
    if shared is None and base is not None:
        raise Refusal(f"{shared_path} is missing, and the member's copy may be older. Put it back, or copy "
                      "/etc/quorate/member/limits.toml from a member.")
    if shared is None:
        return None if own is None else own_path
    if own is None or own in (shared, base) or (base is None and not has_settings(own)):
        return shared_path
    if shared != base:
        raise Refusal(f"{own_path} was edited, and differs from {shared_path}. Put its limits into the latter, delete "
                      "it, and run `quoratectl setup`.")
    return own_path


def changed_lines(old: str, new: bytes) -> list[str]:
    """A unified diff without its header."""
    before, after = (text.lstrip("\ufeff").splitlines() for text in (old, new.decode(errors="replace")))
    return list(difflib.unified_diff(before, after, n=2, lineterm=""))[2:]
