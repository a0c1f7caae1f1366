"""Compares a machine's TLS files with its folder, and orders their delivery so that no connection fails.

There are three steps, each of which reaches all machines before the next: new CAs are added to the bundles, then
certificates and revocation lists are replaced, and then old CAs are removed. So the order holds even if the operator
has taken several stages of `setup --change-ca` at once. A CA that someone else has added to a bundle stays.
"""
from __future__ import annotations

import os
import re
import time
from dataclasses import dataclass, field
from datetime import timezone
from pathlib import Path
from typing import Any

from cryptography import x509

from .machine import Machine, digest
from .refusal import Refusal

_BUNDLES = ("ca.crt", "peer-ca.crt")
_REVOCATIONS = "revoked.crl"
# It stands in a bundle, where readers of PEM ignore it, so that it is written together with the new CA.
_KEEPS_OLD_CA = "# Stages of the CA change were skipped, so the old CA stays until quorate_consent=old-ca.\n"
_IS_STALE = "The cluster's folder is probably an old copy; use the current one."


@dataclass
class Delivery:
    trust: dict[str, str] = field(default_factory=dict)  # the new text of each bundle
    renewals: list[str] = field(default_factory=list)  # file names, each key before its certificate
    reissues: list[str] = field(default_factory=list)  # the same for certificates from another CA than before
    retire: dict[str, str] = field(default_factory=dict)
    has_skipped_stages: bool = False


def _blocks(text: str, label: str) -> list[str]:
    return re.findall(f"-----BEGIN {label}-----.*?-----END {label}-----\\s*", text, re.S)


def _certificates(text: str) -> dict[str, Any]:
    """By their PEM text. What cannot be parsed is left out, so that a broken file is replaced."""
    found = {}
    for block in _blocks(text, "CERTIFICATE"):
        try:
            found[block] = x509.load_pem_x509_certificate(block.encode())
        except ValueError:
            continue
    return found


def _revoked(text: str) -> set[tuple[Any, int]]:
    """The issuers and serial numbers."""
    found = set()
    for block in _blocks(text, "X509 CRL"):
        try:
            revocations = x509.load_pem_x509_crl(block.encode())
        except ValueError:
            continue
        found |= {(revocations.issuer, entry.serial_number) for entry in revocations}
    return found


def _validity(certificate: Any) -> list[float]:
    """The beginning and the end, in Unix time."""
    # Newer versions of the library warn of the attributes without a time zone.
    suffix = "_utc" if hasattr(certificate, "not_valid_before_utc") else ""
    return [getattr(certificate, name + suffix).replace(tzinfo=timezone.utc).timestamp()
            for name in ("not_valid_before", "not_valid_after")]


def read_authorities(folder: Path) -> set[Any]:
    """The names of all CAs that `setup` has ever used, unless the operator encrypts them or keeps them elsewhere."""
    return {one.subject for path in folder.glob("ca/*.crt") if os.access(path, os.R_OK)
            for one in _certificates(path.read_text(errors="replace")).values()}


class Comparison:
    """Of one service. Unless it `is_installed`, the machine's files are not this service's, and count for nothing."""

    def __init__(self, folder: dict[str, bytes], machine: Machine, is_installed: bool, authorities: set[Any],
                 token: str, known_serials: set[int] | None) -> None:
        """With `known_serials`, the revocation of any other certificate may be dropped."""
        self._known_serials = known_serials
        self._folder, self._machine = folder, machine
        self._wanted = {name: content.decode(errors="replace") for name, content in folder.items()
                        if name.endswith((".crt", ".crl"))}
        self._present = machine.public_texts if is_installed else {}
        # A CA that `setup` has made has the folder's token in its name.
        certificates = _certificates("".join([*self._wanted.values(), *self._present.values()])).values()
        self._authorities = authorities | {one.issuer for one in certificates
                                           if token and f" {token}" in one.issuer.rfc4514_string()}
        self._delivery = Delivery()

    def plan(self) -> Delivery:
        for name in self._wanted:
            if name == _REVOCATIONS:
                self._compare_revocations()
            elif name not in _BUNDLES:
                self._compare_certificate(name)
        for name in _BUNDLES:
            if name in self._wanted:
                self._compare_bundle(name)
        return self._delivery

    def _differs(self, name: str) -> bool:
        return name in self._folder and self._machine.digests.get(name) != digest(self._folder[name])

    def _read_wanted(self, name: str) -> dict[str, Any]:
        if found := _certificates(self._wanted[name]):
            return found
        raise Refusal(f"{name} in its folder has no certificate. Restore it from a copy, or renew it with `setup`.")

    def _compare_revocations(self) -> None:
        dropped = _revoked(self._present.get(_REVOCATIONS, "")) - _revoked(self._wanted[_REVOCATIONS])
        if any(self._known_serials is None or serial in self._known_serials for _, serial in dropped):
            raise Refusal(f"Its {_REVOCATIONS} revokes a certificate that the new list does not. {_IS_STALE}")
        if self._differs(_REVOCATIONS):
            self._delivery.renewals.append(_REVOCATIONS)

    def _compare_certificate(self, name: str) -> None:
        wanted = next(iter(self._read_wanted(name).values()))
        present = next(iter(_certificates(self._present.get(name, "")).values()), wanted)
        if present != wanted and present.issuer not in self._authorities:
            raise Refusal(f"Its {name} is from a CA that this folder does not have. If that is intended, copy it and "
                          f"its key into the member's folder. Otherwise: {_IS_STALE}")
        begin, end = _validity(present)
        if _validity(wanted)[0] < begin <= time.time() < end:
            raise Refusal(f"Its {name} is newer than the folder's. {_IS_STALE}")
        files = [file for file in (name.replace(".crt", ".key"), name) if self._differs(file)]
        (self._delivery.renewals if present.issuer == wanted.issuer else self._delivery.reissues).extend(files)
        bundle = self._read_wanted("peer-ca.crt" if name == "peer.crt" else "ca.crt")
        if present.issuer != wanted.issuer and present.issuer not in {one.subject for one in bundle.values()}:
            self._delivery.has_skipped_stages = True

    def _compare_bundle(self, name: str) -> None:
        text = self._present.get(name, "")
        wanted, present = self._read_wanted(name), _certificates(text)
        if len(present) != len(_blocks(text, "CERTIFICATE")) or not present:
            text = "".join(present)  # it is broken
        old = [block for block, one in present.items()
               if one.subject in self._authorities and one not in wanted.values()]
        # `setup` lists its CAs from the oldest to the newest.
        is_trusted = [one in present.values() for one in wanted.values() if one.subject in self._authorities]
        if is_trusted != sorted(is_trusted, reverse=True):
            raise Refusal(f"The folder's {name} has a CA that the machine has retired. {_IS_STALE}")
        if old and _KEEPS_OLD_CA in text:
            self._delivery.has_skipped_stages = True
        elif old and self._delivery.has_skipped_stages:
            text = _KEEPS_OLD_CA + text
        for block, one in wanted.items():
            if one not in present.values():
                text += block if text.endswith("\n") or not text else "\n" + block
        if text != self._machine.public_texts.get(name):
            self._delivery.trust[name] = text
        if old:
            for part in (*old, _KEEPS_OLD_CA):
                text = text.replace(part, "")
            self._delivery.retire[name] = text
