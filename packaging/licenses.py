"""Prints the license texts of the packages that a program links. Part of `scripts/release`.

Arguments: the list that `cyclonedx.py` wrote, and cargo's directory with the sources.
"""

import json
import re
import sys
from pathlib import Path

components = json.loads(Path(sys.argv[1]).read_text(encoding="utf-8"))["components"]
sources = Path(sys.argv[2]) / "registry/src"
is_license = re.compile(r"(un)?licen[cs]e|copying|copyright|notice", re.IGNORECASE).match

# Many packages have the same text, which is printed once. Libraries in C bring licenses of their own, in deeper directories.
users_of = {}
for component in filter(lambda component: "purl" in component, components):
    name = f"{component['name']} {component['version']} ({component['licenses'][0]['expression']})"
    [directory] = sources.glob(f"*/{component['name']}-{component['version']}")
    files = [file for file in sorted(directory.rglob("*")) if is_license(file.name) and file.is_file() and file.suffix != ".rs"]
    texts = [file.read_text(encoding="utf-8", errors="replace").strip() for file in files]
    for text in dict.fromkeys(texts) or ["These packages name their licenses, but contain no text of them."]:
        users_of.setdefault(text, []).append(name)

for text, names in users_of.items():
    print("=" * 100, *names, "", text, "", sep="\n")
