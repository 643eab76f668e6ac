"""Checks the imports between the files of the Python client, and between those of the TypeScript client.

It fails if files import each other in a circle, even if only for types. It also fails if the folders `producer` and
`worker` import each other, or if `runtime` imports a file outside itself.
"""

import ast
import re
import sys
from collections.abc import Callable
from graphlib import CycleError, TopologicalSorter
from pathlib import Path

CLIENTS = Path(__file__).resolve().parents[2] / "openapi" / "clients"
PYTHON = CLIENTS / "python" / "src" / "oncelog"
TYPESCRIPT = CLIENTS / "typescript" / "src"


def python_file(module: Path) -> Path | None:
    """Returns the source file of a module or a package, which is given as a path without a suffix."""
    return next((file for file in (module.with_suffix(".py"), module / "__init__.py") if file.exists()), None)


def python_imports(file: Path) -> set[Path]:
    imported: list[Path | None] = []
    for node in ast.walk(ast.parse(file.read_text(encoding="utf-8"))):
        if isinstance(node, ast.Import):
            imported += [python_file(PYTHON.parent.joinpath(*alias.name.split("."))) for alias in node.names]
        elif isinstance(node, ast.ImportFrom):
            base = file.parents[node.level - 1] if node.level else PYTHON.parent
            module = base.joinpath(*(node.module or "").split("."))
            # `from package import name` imports either a submodule or a name that the package defines.
            imported += [python_file(module / alias.name) or python_file(module) for alias in node.names]
    return {path for path in imported if path}


def typescript_imports(file: Path) -> set[Path]:
    names = re.findall(r"""(?:from|import)\s*\(?["'](\.\.?/[^"']+)\.js["']""", file.read_text(encoding="utf-8"))
    return {(file.parent / f"{name}.ts").resolve() for name in names}


def is_forbidden(importer: Path, imported: Path) -> bool:
    """Reports whether an import crosses a boundary between folders. Python's folders begin with an underscore."""
    source, target = importer.parent.name.lstrip("_"), imported.parent.name.lstrip("_")
    return {source, target} == {"producer", "worker"} or (source == "runtime" and target != "runtime")


def find_problems(root: Path, pattern: str, imports: Callable[[Path], set[Path]]) -> list[str]:
    graph = {
        file.relative_to(CLIENTS): sorted(path.relative_to(CLIENTS) for path in imports(file))
        for file in sorted(root.rglob(pattern))
    }
    if not any(graph.values()):
        return [f"found no imports in {root.relative_to(CLIENTS)}"]

    problems = [
        f"{importer} must not import {imported}"
        for importer, files in graph.items()
        for imported in files
        if is_forbidden(importer, imported)
    ]
    try:
        TopologicalSorter(graph).prepare()
    except CycleError as circle:
        problems.append("a circle of imports: " + " imports ".join(map(str, reversed(circle.args[1]))))
    return problems


def main() -> int:
    problems = find_problems(PYTHON, "*.py", python_imports) + find_problems(TYPESCRIPT, "*.ts", typescript_imports)
    for problem in problems:
        print(problem)
    return 1 if problems else 0


sys.exit(main())
