"""The public names and signatures of the clients for Python and TypeScript, read from their sources (since 38c8407).

A signature has the names of the parameters by position, their types and defaults, and the type of the result.
"""

import ast
import os
import re
from pathlib import Path
from typing import Any

NEEDS = "needs"
"""The key of what a caller must give. Here more is a fault, and less is none."""

Names = dict[str, Any]


def folder(binary: str) -> Path:
    """The variable CLIENTS, or `clients` of the checkout that has the program or the working directory."""
    above = [*Path(binary).resolve().parents, Path.cwd(), *Path.cwd().parents]
    places = [Path(os.environ["CLIENTS"])] if "CLIENTS" in os.environ else [place / "clients" for place in above]
    for place in places:
        if (place / "python/src/quorate").is_dir() and (place / "typescript/src").is_dir():
            return place
    raise SystemExit("surface of the earlier release: no folder `clients` found; name it in the variable CLIENTS")


def alternatives(text: str) -> list[str]:
    """The parts of a type `A | B`. A later release may add others."""
    text = re.sub(r"Literal\[([^]]*)\]", lambda found: found[1].replace(",", "|"), text)
    return sorted(" ".join(part.split()) for part in text.split("|") if part.strip())


def python_function(function: ast.FunctionDef) -> Names:
    given = function.args
    placed = [arg for arg in given.posonlyargs + given.args if arg.arg != "self"]
    defaults = dict(zip(reversed([arg.arg for arg in placed]), reversed(given.defaults), strict=True))
    defaults |= {arg.arg: value for arg, value in zip(given.kwonlyargs, given.kw_defaults, strict=True) if value}
    every = placed + given.kwonlyargs
    return {
        "positions": {str(place): arg.arg for place, arg in enumerate(placed)},
        "types": {arg.arg: alternatives(ast.unparse(arg.annotation)) for arg in every if arg.annotation},
        "defaults": {name: ast.unparse(value) for name, value in defaults.items()},
        NEEDS: [arg.arg for arg in every if arg.arg not in defaults],
        "returns": ast.unparse(function.returns) if function.returns else "",
        "property": any(ast.unparse(decorator) == "property" for decorator in function.decorator_list),
    }


def python_class(found: ast.ClassDef) -> Names:
    members: Names = {}
    for part in found.body:
        if isinstance(part, ast.AnnAssign):
            members[ast.unparse(part.target)] = alternatives(ast.unparse(part.annotation))
        elif isinstance(part, ast.FunctionDef):
            members[part.name] = python_function(part)
    for node in ast.walk(found):
        if isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Store) and ast.unparse(node.value) == "self":
            members.setdefault(node.attr, [])
    # Applications make only some objects themselves; the order of the fields counts for those.
    fields = [part for part in found.body if isinstance(part, ast.AnnAssign) and found.name == "Write"]
    private = r"_(?!_\w+__$).*" if found.name == "Client" else r"_.*"
    return {
        "bases": [ast.unparse(base) for base in found.bases],
        "members": {name: about for name, about in members.items() if not re.fullmatch(private, name)},
        "positions": {str(place): ast.unparse(field.target) for place, field in enumerate(fields)},
        NEEDS: [ast.unparse(field.target) for field in fields if not field.value],
    }


def python(package: Path) -> Names:
    """Each name of `__all__`."""
    modules = {file.stem: ast.parse(file.read_text()).body for file in package.glob("*.py")}
    classes = {part.name: part for body in modules.values() for part in body if isinstance(part, ast.ClassDef)}
    assigned = [part for part in modules["__init__"] if isinstance(part, ast.Assign)]
    (public,) = [ast.literal_eval(part.value) for part in assigned if ast.unparse(part.targets[0]) == "__all__"]
    return {name: python_class(classes[name]) if name in classes else {} for name in public}


def split(text: str, separators: str) -> list[str]:
    """Cuts a text at the separators that are outside of all brackets."""
    parts, depth = [""], 0
    for char in text.replace("=>", "→"):
        depth += (char in "([{<") - (char in ")]}>")
        if char in separators and depth == 0:
            parts.append("")
        else:
            parts[-1] += char
    return [" ".join(part.split()) for part in parts if part.strip()]


def typescript_function(parameters: str, result: str) -> Names:
    """Callers give parameters by position, so their names do not count."""
    types, needs = {}, []
    defaults: dict[str, str] = {}
    for place, parameter in enumerate(split(parameters, ",")):
        declared, *default = split(parameter, "=")
        name, *kind = split(declared, ":")
        types[str(place)] = alternatives("".join(kind))
        defaults |= {str(place): value for value in default if "this." not in value}
        needs += [] if default or name.endswith("?") else [f"parameter {place}"]
    return {"types": types, "defaults": defaults, NEEDS: needs, "returns": " ".join(result.split())}


def typescript_members(name: str, body: str) -> Names:
    """The members of a class or interface, which the formatter indents by two spaces."""
    members: Names = {}
    method = r"^  (?:async |get )?\*?(\w+)\(((?:[^()]|\([^()]*\))*)\)(?:: ([^;{]+))?(?: \{|;)"
    for member, parameters, result in re.findall(method, body, re.M):
        if member != "constructor" or name == "Client":
            members[member] = typescript_function(parameters, result)
    fields = re.findall(r"^  (?:readonly )?(\w+)(\??): ([^;]+);", body, re.M)
    members |= {field: alternatives(kind) for field, _, kind in fields}
    members |= {field: [] for field in re.findall(r"[(,]\s*readonly (\w+)", body)}
    # A new field without `?` is a fault only in what applications make themselves.
    is_given = name.endswith("Options") or name in ("Condition", "Write")
    return {"members": members, NEEDS: [field for field, optional, _ in fields if is_given and not optional]}


def typescript(file: Path) -> Names:
    """What a module exports, with what it takes from others."""
    text = re.sub(r"/\*.*?\*/|^\s*//[^\n]*", "", file.read_text(), flags=re.S | re.M)
    names: Names = {}
    for listed, module in re.findall(r'^export (?:type )?(?:\{([^}]*)\}|\*) from "(\S+)\.js";', text, re.M):
        there = typescript(file.parent / f"{module}.ts")
        names |= {name: about for name, about in there.items() if not listed or name in split(listed, ",")}
    declaration = r"^export (?:class|interface) (\w+)(?: extends ([\w, ]+))? \{(?:\}|(.*?)^\})"
    for name, bases, body in re.findall(declaration, text, re.S | re.M):
        names[name] = {"bases": split(bases, ","), **typescript_members(name, body)}
    for name, kind in re.findall(r"^export type (\w+) = ([^;]+);", text, re.M):
        names[name] = alternatives(kind)
    for name, parameters, result in re.findall(r"^export function (\w+)\(([^)]*)\): ([^;{]+)[;{]", text, re.M):
        names[name] = typescript_function(parameters, result)
    return names


def surface(clients: Path) -> Names:
    return {
        "python": python(clients / "python/src/quorate"),
        "typescript": typescript(clients / "typescript/src/index.ts"),
    }
