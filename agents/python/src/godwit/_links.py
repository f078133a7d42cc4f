"""Replaces the links of a dataset by copies, for a system that makes no links."""

from collections import defaultdict

from ._errors import JSON, Error, listed, warn
from ._folder import leads_out

# Links to folders that hold further such links multiply the files.
_COPY_LIMIT = 100_000
# The most links that Linux follows in one path.
_HOP_LIMIT = 40


def _resolved(path: str, links: dict[str, str]) -> str | None:
    """The path without links; None if one of them leads out or in a circle."""
    done, left, hops = list[str](), path.split("/"), 0
    while left:
        name = left.pop(0)
        if name == "..":
            done = done[:-1]
        elif (own := "/".join([*done, name])) in links:
            if (hops := hops + 1) > _HOP_LIMIT or leads_out(own, links[own]):
                return None
            left = links[own].split("/") + left
        elif name not in ("", "."):
            done.append(name)
    return "/".join(done)


def links_as_copies(entries: list[JSON]) -> list[JSON]:
    """The entries without links. The copy of a file has the path of its original as `copyOf`."""
    links = {entry["path"]: entry["target"] for entry in entries if entry.get("kind") == "link"}
    plain = {entry["path"]: entry for entry in entries if entry["path"] not in links}
    children = defaultdict[str, set[str]](set)
    for entry in entries:
        parts = entry["path"].split("/")
        for count, name in enumerate(parts):
            children["/".join(parts[:count])].add(name)
    copies, skipped = list[JSON](), list[str]()
    # The path of each copy, what it shows, and the folders that contain it.
    left: list[tuple[str, str, tuple[str, ...]]] = [(path, path, (path.rpartition("/")[0],)) for path in links]
    while left:
        path, shown, above = left.pop()
        source = _resolved(shown, links)
        is_circular = not source or any(f"{folder}/".startswith(f"{source}/") for folder in above)
        if source is None or is_circular or source not in plain and source not in children:
            skipped.append(path)
        elif source in children:
            left += [(f"{path}/{name}", f"{source}/{name}", (*above, source)) for name in children[source]]
        else:
            copies.append(plain[source] | {"path": path, "copyOf": source})
        if len(copies) + len(skipped) + len(left) > _COPY_LIMIT:
            raise Error(
                f"nothing was fetched, because this system makes no links, and copies would be over {_COPY_LIMIT} "
                "files; turn on Windows' developer mode, or fetch to another file system"
            )
    if skipped:
        warn(f"not fetched, because it is a link that leads out, nowhere or in a circle: {listed(sorted(skipped))}")
    return [*plain.values(), *copies]
