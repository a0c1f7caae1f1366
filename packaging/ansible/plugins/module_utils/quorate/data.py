"""Moves a stopped member's data aside, and back. It deletes nothing, and moves nothing to another file system."""
from __future__ import annotations

import os
from pathlib import Path


def _move(paths: list[Path], folder: Path) -> None:
    folder.mkdir(mode=0o700, exist_ok=True)
    for path in paths:
        path.rename(folder / path.name)


class Data:
    def __init__(self, data_dir: str, wal_dir: str) -> None:
        self._data, wal = Path(data_dir), Path(wal_dir)
        self._wal = wal if wal_dir and wal.is_dir() and not wal.is_relative_to(self._data / "member") else None

    def _member(self) -> list[Path]:
        return [path for path in (self._data / "member", self._data / "member.tmp") if path.exists()]

    def move_aside(self, name: str) -> bool:
        """Into the folder `name` within each directory. Returns whether anything was left to do.

        The folder in the data directory appears last. If it exists, the move is complete, and the data that is there
        now belongs to a later start and stays.
        """
        if (self._data / name).exists():
            return False
        if self._wal:
            _move([path for path in self._wal.iterdir() if not path.name.startswith(("old-", "lost+found"))],
                  self._wal / name)
        self._data.mkdir(mode=0o700, parents=True, exist_ok=True)
        _move(self._member(), self._data / f"{name}.part")
        (self._data / f"{name}.part").rename(self._data / name)
        os.sync()
        return True

    def put_back(self, name: str, spare_name: str) -> bool:
        """Undoes move_aside(name), also an interrupted one. Later data goes into `name`-restored."""
        if (self._data / f"{name}.part").exists() or (self._wal and (self._wal / name).is_dir()):
            self.move_aside(name)
        folder = self._data / name
        if not (folder / "member").is_dir():
            return False
        # A fixed name, so that a repeated call does not move away the part of the log that is back already.
        self.move_aside(f"{name}-restored")
        if self._member():  # of a start between two calls
            _move(self._member(), self._data / spare_name)
        if self._wal and (self._wal / name).is_dir():
            for path in list((self._wal / name).iterdir()):
                if (self._wal / path.name).exists():
                    _move([self._wal / path.name], self._wal / spare_name)
                _move([path], self._wal)
            (self._wal / name).rmdir()
        _move(sorted(folder.iterdir(), key=lambda path: path.name == "member"), self._data)
        folder.rmdir()
        os.sync()
        return True
