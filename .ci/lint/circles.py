"""Fails if files of the Python or the TypeScript client import each other in a circle, even if only for types."""

import ast
import re
import sys
from graphlib import CycleError, TopologicalSorter
from pathlib import Path

CLIENTS = Path(__file__).resolve().parents[2] / "openapi" / "clients"


def python_imports(file: Path) -> set[str]:
    modules: list[str] = []
    for node in ast.walk(ast.parse(file.read_text(encoding="utf-8"))):
        if isinstance(node, ast.Import):
            modules += [alias.name for alias in node.names]
        elif isinstance(node, ast.ImportFrom):
            module = f"oncelog.{node.module or ''}".rstrip(".") if node.level else str(node.module)
            modules += [f"oncelog.{alias.name}" for alias in node.names] if module == "oncelog" else [module]
    names = {f"{module.partition('.')[2]}.py" for module in modules if module.partition(".")[0] == "oncelog"}
    return {name if (file.parent / name).exists() else "__init__.py" for name in names}


def typescript_imports(file: Path) -> set[str]:
    names = re.findall(r"""(?:from|import)\s*\(?["']\./([^"']+)\.js["']""", file.read_text(encoding="utf-8"))
    return {f"{name}.ts" for name in names}


def main() -> int:
    status = 0
    for pattern, imports in ("python/src/oncelog/*.py", python_imports), ("typescript/src/*.ts", typescript_imports):
        graph = {file.name: imports(file) for file in sorted(CLIENTS.glob(pattern))}
        if not any(graph.values()):
            sys.exit(f"found no imports in {pattern}")
        try:
            TopologicalSorter(graph).prepare()
        except CycleError as circle:
            print(f"a circle of imports in {pattern}:", " imports ".join(reversed(circle.args[1])))
            status = 1
    return status


sys.exit(main())
