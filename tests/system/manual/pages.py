"""The commands that the manual shows, and those that `quoratectl setup` prints."""
import re
import textwrap

from deployment import ROOT


def block(page, beginning):
    """The first shell block that begins so, on a page of docs/operate."""
    blocks = re.findall(r"```sh\n\s*(.*?)\s*```", (ROOT / "docs/operate" / page).read_text(), re.S)
    return next(one for one in blocks if one.startswith(beginning))


def printed(output, heading):
    """The indented lines below each line that matches `heading`."""
    return textwrap.dedent("".join(re.findall(rf"^{heading}.*\n((?:  .*\n)+)", output, re.M)))


def join_settings(process):
    """The variables that a running `member replace` prints."""
    text = ""
    for line in process.stdout:
        text += line if line.startswith("ETCD_") else ""
        if "CLUSTER_STATE" in line:
            return text
    raise AssertionError(process.stderr.read())
