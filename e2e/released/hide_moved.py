"""Prints a release's rustdoc JSON, with the items hidden that have since moved to another crate.

Usage: hide_moved.py BASELINE.json CURRENT.json

cargo-semver-checks cannot follow a re-export of another crate, and would report such an item as
removed. The check of src/signatures.txt does follow it.
"""

import json
import sys
from pathlib import Path


def main() -> None:
    baseline, current = (json.loads(Path(name).read_bytes()) for name in sys.argv[1:])
    still_defined = {tuple(summary["path"]) for summary in current["paths"].values()}

    from_other_crates = set()
    for item in current["index"].values():
        if export := item["inner"].get("use"):
            target = current["paths"].get(str(export["id"]))
            if target and target["crate_id"] != 0:
                from_other_crates.add((target["kind"], export["name"]))

    for key, item in baseline["index"].items():
        summary = baseline["paths"].get(key)
        if not summary or tuple(summary["path"]) in still_defined:
            continue
        if (summary["kind"], item["name"]) in from_other_crates:
            item["attrs"].append({"other": "#[doc(hidden)]"})
    json.dump(baseline, sys.stdout)


if __name__ == "__main__":
    main()
