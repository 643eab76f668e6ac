"""Fails unless a release's parameters are still the first ones of each operation, in the same order.

usage: python3 .ci/parameter_order.py RELEASED.json CURRENT.json

Generated SDKs take parameters by position. If a new one came before an old one, a program whose SDK is generated again
would silently send its argument under another name.
"""

import json
import sys
from pathlib import Path
from typing import Any

METHODS = ("get", "head", "post", "put", "patch", "delete", "options")


def name_of(parameter: dict[str, Any], document: dict[str, Any]) -> str:
    if "$ref" in parameter:
        parameter = document["components"]["parameters"][parameter["$ref"].rpartition("/")[2]]
    return f"{parameter['in']}:{parameter['name']}"


def parameters_by_operation(file: str) -> dict[str, list[str]]:
    document = json.loads(Path(file).read_bytes())

    found = {}
    for path, item in document["paths"].items():
        for method in item.keys() & METHODS:
            parameters = item.get("parameters", []) + item[method].get("parameters", [])
            found[f"{method.upper()} {path}"] = [name_of(parameter, document) for parameter in parameters]
    return found


def main(released_file: str, current_file: str) -> None:
    current = parameters_by_operation(current_file)

    faults = [
        f"{operation} has the parameters {current.get(operation)}, but must begin with {released}; add new ones last"
        for operation, released in sorted(parameters_by_operation(released_file).items())
        if current.get(operation, [])[: len(released)] != released
    ]
    if faults:
        sys.exit("\n".join(faults))


if __name__ == "__main__":
    if len(sys.argv[1:]) != 2:  # noqa: PLR2004 - see the usage
        sys.exit(__doc__)
    main(*sys.argv[1:])
