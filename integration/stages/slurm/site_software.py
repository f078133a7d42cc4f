"""Gives the stage's mount namespace what a site has: a user in LDAP, Lmod and Environment Modules.

Debian's packages are unpacked into an overlay, because the two module systems conflict, and because installing the
others would change the machine's name service.
"""

import os
import shutil
import subprocess
import tempfile
from pathlib import Path

from expectations import eventually

USER, UID = "ada", 61234
# slapd needs the library of its own version, which may be newer than the installed one.
PACKAGES = ["lmod", "environment-modules", "slapd", "libldap-2.5-0", "nslcd", "libnss-ldapd"]
CACHE = Path.home() / ".cache/godwit/site-packages"
ENTRIES = f"""\
dn: o=site
objectClass: organization

dn: uid={USER},o=site
objectClass: account
objectClass: posixAccount
cn: Ada
uidNumber: {UID}
gidNumber: {UID}
homeDirectory: /nonexistent
loginShell: /bin/bash

dn: cn=scientists,o=site
objectClass: posixGroup
gidNumber: {UID}
"""


def download() -> None:
    """Needs the network, so it runs outside the namespaces."""
    CACHE.mkdir(parents=True, exist_ok=True)
    for name in PACKAGES:
        if not any(CACHE.glob(f"{name}_*.deb")):
            with tempfile.TemporaryDirectory(dir=CACHE) as partial:
                subprocess.run(["apt-get", "-qq", "download", name], cwd=partial, check=True, timeout=600)
                shutil.move(next(Path(partial).iterdir()), CACHE)


def write(path: Path, text: str, mode: int = 0o644) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    path.chmod(mode)


def install(folder: Path) -> None:
    os.umask(0o022)
    root = folder / "root"
    root.mkdir(parents=True)
    for package in CACHE.glob("*.deb"):
        subprocess.run(["dpkg", "--extract", package, root], check=True)
    if (root / "lib").exists():
        shutil.copytree(root / "lib", root / "usr/lib", symlinks=True, dirs_exist_ok=True)
    # A login shell gets Lmod.
    (root / "etc/profile.d/modules.sh").unlink()
    write(root / "etc/lmod/modulespath", "/usr/site/modules\n")
    for name, version in [("solver", 1), ("solver", 2), ("mesher", 1)]:
        programs = f"usr/site/{name}-{version}"
        write(root / programs / name, f"#!/bin/sh\necho {name} {version}\n", 0o755)
        write(root / f"usr/site/modules/{name}/{version}", f"#%Module\nprepend-path PATH /{programs}\n")
    write(root / "etc/nsswitch.conf", "passwd: files ldap\ngroup: files ldap\nhosts: files\n")
    write(root / "etc/nslcd.conf", "uri ldap://127.0.0.1/\nbase o=site\n", 0o600)
    for top in ("/usr", "/etc"):
        subprocess.run(["mount", "-t", "overlay", "-o", f"lowerdir={root}{top}:{top}", "site", top], check=True)
    subprocess.run(["mount", "-t", "tmpfs", "-o", "mode=755", "site", "/run"], check=True)
    start_directory(folder)


def start_directory(folder: Path) -> None:
    (folder / "entries").mkdir()
    schemas = "".join(f"include /etc/ldap/schema/{name}.schema\n" for name in ("core", "cosine", "nis"))
    configuration = folder / "slapd.conf"
    write(configuration, f"{schemas}database ldif\nsuffix o=site\ndirectory {folder}/entries\n")
    subprocess.run(["/usr/sbin/slapadd", "-f", configuration], input=ENTRIES, text=True, check=True)
    subprocess.run(["/usr/sbin/slapd", "-f", configuration, "-h", "ldap://127.0.0.1/"], check=True)
    subprocess.run(["/usr/sbin/nslcd"], check=True)
    eventually("the user in LDAP", lambda: subprocess.getoutput(f"getent passwd {USER}"))
