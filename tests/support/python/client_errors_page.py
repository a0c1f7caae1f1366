"""The sections of the manual's page of clients' errors."""
import re
from pathlib import Path

PATH = "docs/operate/client-errors.md"
SECTIONS = dict(re.findall(r"^## (.*?)\n(.*?)(?=^## |\Z)", (Path(__file__).resolve().parents[3] / PATH).read_text(),
                           re.M | re.S))


def errors_in(title: str) -> list[str]:
    return SECTIONS[title].split("```text\n")[1].split("```")[0].splitlines()
