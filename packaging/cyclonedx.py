"""Writes the packages that a program links in CycloneDX 1.5, without dates or directories. Part of `scripts/release`.

Reads `cargo tree` of all programs that were built together, because they share their libraries' features.
"""

import json
import re
import sys

program = sys.argv[1]
root_name = "strongroom-cli" if program == "strongroom" else program
with open("Cargo.lock", encoding="utf-8") as lock_file:
    locked = re.findall(r'name = "(.*)"\nversion = "(.*)"\nsource = .*\nchecksum = "(.*)"', lock_file.read())
checksums = {(name, version): checksum for name, version, checksum in locked}

components = {}
dependencies = {}
ancestors = []
for line in filter(str.strip, sys.stdin):
    depth, name, version, license = re.match(r"(\d+) (\S+) v([^ |]+).*\|(.*)\|", line).groups()
    reference = f"{name}@{version}"
    component = {"type": "library", "bom-ref": reference, "name": name, "version": version}
    if license:
        component["licenses"] = [{"expression": re.sub(r" */ *", " OR ", license)}]
    # Our own packages are in no registry.
    if (name, version) in checksums:
        component["purl"] = "pkg:cargo/" + reference.replace("+", "%2B")
        component["hashes"] = [{"alg": "SHA-256", "content": checksums[name, version]}]
    components[reference] = component
    dependencies.setdefault(reference, set())
    ancestors[int(depth) :] = [reference]
    if len(ancestors) > 1:
        dependencies[ancestors[-2]].add(reference)

[root] = [reference for reference, component in components.items() if component["name"] == root_name]
linked = [root]
for reference in linked:
    linked.extend(dependencies[reference].difference(linked))

document = {
    "bomFormat": "CycloneDX",
    "specVersion": "1.5",
    "version": 1,
    "metadata": {"component": components[root] | {"type": "application", "name": program}},
    "components": [components[reference] for reference in sorted(linked[1:])],
    "dependencies": [{"ref": reference, "dependsOn": sorted(dependencies[reference])} for reference in sorted(linked)],
}
print(json.dumps(document, indent=1))
