"""Prints the JSON form of protobuf messages as TypeScript declarations, so that `tsc` checks the page's field names."""

import re
import sys
from pathlib import Path

SCALARS = {"string": "string", "bytes": "string", "bool": "boolean", "double": "number", "float": "number"}
TOKENS = re.compile(
    r"(?P<block>message|enum|oneof) (?P<name>\w+) *\{|(?P<end>\})"
    r"|(?P<repeated>repeated )?(?:map<\w+, *(?P<value>[\w.]+)>|(?P<type>[\w.]+)) +(?P<field>\w+) *= *\d+"
)


def declarations(source: str) -> str:
    """A message becomes an interface, and a namespace for the types that are nested in it."""
    messages: list[tuple[str, list[str], list[str]]] = [("Wire", [], [])]
    blocks = []
    for token in TOKENS.finditer(re.sub(r"//.*", "", source)):
        if token["block"]:
            blocks.append(token["block"])
            if token["block"] == "message":
                messages.append((token["name"], [], []))
            elif token["block"] == "enum":
                messages[-1][2].append(f"type {token['name']} = string;")
        elif token["end"]:
            if blocks.pop() == "message":
                name, fields, nested = messages.pop()
                inner = "\n".join(nested)
                messages[-1][2].append(f"namespace {name} {{ {inner}\ntype Json = {{ {' '.join(fields)} }}; }}")
                messages[-1][2].append(f"interface {name} extends {name}.Json {{}}")
        else:
            kind = token["value"] or token["type"]
            integer = re.fullmatch(r"[us]?(?:int|fixed)(32|64)", kind)
            kind = {"32": "number", "64": "string"}[integer[1]] if integer else SCALARS.get(kind, kind)
            kind = f"Record<string, {kind}>" if token["value"] else f"{kind}[]" if token["repeated"] else kind
            # JSON leaves out the fields that have their default value, and api.js drops empty lists.
            messages[-1][1].append(f"{re.sub(r'_(.)', lambda letter: letter[1].upper(), token['field'])}?: {kind};")
    return "declare namespace Wire {\n" + "\n".join(messages[0][2]) + "\n}"


print(declarations("\n".join(Path(name).read_text() for name in sys.argv[1:])))
