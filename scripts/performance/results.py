"""Reads the manifests of finished runs, and formats their figures."""
import json
import math
from pathlib import Path
from typing import Any

MISSING = "none"


def number(value: float, digits: int = 2) -> str:
    """Rounds to that many significant digits, but keeps every digit before the decimal point."""
    rounded = float(f"{value:.{digits}g}")  # 0.996 has as many decimals as 1.0
    decimals = 0 if value == 0 else max(0, digits - 1 - math.floor(math.log10(abs(rounded))))
    return f"{value:,.{decimals}f}"


class Workload:
    """One workload of one run. Server 0 is the one to which the ratios refer, usually etcd."""

    def __init__(self, folder: Path, run: str, name: str) -> None:
        manifest = json.loads((folder / run / "manifest.json").read_text())
        workload = next(each for each in manifest["workloads"] if each["name"] == name)
        self.figures: dict[str, Any] = {figure["id"]: figure for figure in workload["figures"]}
        self.rounds: list[int] = workload["finished_rounds"]

    def _cell(self, figure: str, column: str, server: int) -> Any:
        return self.figures[figure][column][server] if figure in self.figures else None

    def median(self, figure: str, server: int = 1) -> float | None:
        cell = self._cell(figure, "values", server)
        return cell["median"] if cell else None

    def value(self, figure: str, server: int = 1) -> str:
        median = self.median(figure, server)
        return MISSING if median is None else number(median)

    def pair(self, figure: str, server: int = 1) -> str:
        return f"{self.value(figure, 0)} / {self.value(figure, server)}"

    def factor(self, figure: str, server: int = 1) -> float | None:
        """The ratio of the pair's two figures, so that the columns of a row agree."""
        base, own = self.median(figure, 0), self.median(figure, server)
        return own / base if base and own else None

    def ratio(self, figure: str, server: int = 1, with_range: bool = True) -> str:
        cell, factor = self._cell(figure, "ratios", server), self.factor(figure, server)
        if not cell or not factor:
            return MISSING
        text = f"{number(factor)}x"
        low, high = number(cell["min"]), number(cell["max"])
        return f"{text} ({low}-{high})" if with_range and low != high else text


def doubts(folder: Path) -> list[str]:
    """Returns why the run in that folder should not be published: other programs were busy, or a round has failed."""
    if not (folder / "manifest.json").exists():
        return []
    manifest = json.loads((folder / "manifest.json").read_text())
    found = []
    for workload in manifest["workloads"]:
        found += [f"{workload['name']}: {text}" for text in workload["warnings"] if "machine is busy" in text]
        if min(workload["finished_rounds"]) < manifest["rounds"]:
            found.append(f"{workload['name']}: a server has not finished all rounds")
    return found
