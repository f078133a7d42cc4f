"""GitSources: what a build job fetches from a repository, and what it refuses."""

import json
from typing import Any

from cluster import Cluster
from delivery.repositories import LOGIN, GitServer, Repository
from expectations import expect, expect_equal
from images.jobs import restart


def build(cluster: Cluster, name: str, source: str, *, succeeds: bool = True, **keys: Any) -> str:
    """Runs a build job, and returns what its user is told."""
    document = {"name": name, "build": {"from": source} | keys, "output": {"dataset": name}}
    done = cluster.attempt("job", "submit", "-", "--wait", text=json.dumps(document))
    said = " ".join((done.stdout + done.stderr + cluster.attempt("job", "show", name).stdout).split())
    expect((done.returncode == 0) == succeeds, f"the build of {source} exited with {done.returncode}: {said}")
    return said


def references(cluster: Cluster) -> None:
    """Branches, tags and earlier commits are built, also from a server with git's first protocol."""
    server = GitServer(cluster, "references")
    with server.running():
        for name in ("new", "old"):
            repository = Repository(server, name)
            tagged = repository.commit("one")
            repository.git("tag", "--annotate", "--message", "One", "v1")
            earlier = repository.commit("two")
            repository.commit("three", "broken")
            for number, (reference, commit) in enumerate((("v1", tagged), (earlier, earlier))):
                build(cluster, f"{name}-{number}", f"{repository.url}#{reference}", test=["/check"])
                image = cluster.ask("image", "show", f"{name}-{number}")["image"]
                expect_equal(f"the commit of {reference}", image["commit"], commit)
            for number, (fragment, words) in enumerate((("a" * 40, "no such commit"), ("main:none", "folder"))):
                said = build(cluster, f"{name}-wrong-{number}", f"{repository.url}#{fragment}", succeeds=False)
                expect(words in said, said)


def addresses(cluster: Cluster) -> None:
    """A server on a node needs an administrator's rule, also behind a redirect, and a login follows no redirect."""
    server = GitServer(cluster, "outer")
    other = GitServer(cluster, "other", port=8001)
    inner = GitServer(cluster, "inner", node=cluster.ingress)
    repository = Repository(inner, "app")
    repository.commit("one")
    moved = f"{server.url}/moved/{inner.address}/app"
    cluster.godwit("secret", "set", "git", text=LOGIN)
    with server.running(), other.running(), inner.running():
        for number, url in enumerate((repository.url, moved)):
            said = build(cluster, f"refused-{number}", url, succeeds=False)
            expect("may not connect" in said, said)
        service = {"service": "refused", "image": {"build": moved, "follow": True}}
        said = cluster.godwit("service", "apply", "-", text=json.dumps(service), status=4)
        expect("may not connect" in said, said)
        expect_equal("the requests that reached the node", inner.requests(), [])
        build(cluster, "redirected", f"{server.url}/moved/{other.address}/private", login="git", succeeds=False)
        expect(other.requests() and not any("with a login" in line for line in other.requests()), "the login has moved")
        inner.allow(cluster)
        build(cluster, "allowed", moved)


def contents(cluster: Cluster) -> None:
    """Submodules and LFS pointers fail a build unless they are ignored, and so does a repository that expands hugely."""
    server = GitServer(cluster, "contents")
    repository = Repository(server, "app")
    pointer = f"version https://git-lfs.github.com/spec/v1\noid sha256:{'0' * 64}\nsize 12345\n"
    (repository.folder / "weights.bin").write_text(pointer)
    repository.git("update-index", "--add", "--cacheinfo", f"160000,{repository.commit('one')},theme")
    repository.git("commit", "--message", "Add a submodule")
    entry = "100644 blob " + repository.git("hash-object", "-w", "--stdin", text="a" * 10_000_000)
    for _ in range(3):
        entry = "040000 tree " + repository.git("mktree", text="".join(f"{entry}\t{n}\n" for n in range(10)))
    repository.git("branch", "large", repository.git("commit-tree", "-m", "Large", entry.split()[2]))
    with server.running():
        said = build(cluster, "partial", repository.url, succeeds=False)
        expect("is in doubt" in said and "theme, weights.bin" in said, said)
        (repository.folder / ".dockerignore").write_text("theme\nweights.bin\n")
        repository.git("add", ".dockerignore")
        repository.git("commit", "--message", "Ignore them")
        build(cluster, "ignoring", repository.url)
        said = build(cluster, "large", f"{repository.url}#large", succeeds=False)
        expect("is larger than" in said, said)


def https(cluster: Cluster) -> None:
    """A server's certificate must be trusted by the node, and a redirect from HTTPS to HTTP is not followed."""
    server, plain = GitServer(cluster, "secure"), GitServer(cluster, "plain", port=8001)
    certificate = server.use_https()
    repository = Repository(server, "private")
    commit = repository.commit("one")
    cluster.godwit("secret", "set", "git", text=LOGIN)
    with server.running(), plain.running():
        said = build(cluster, "untrusted", repository.url, login="git", succeeds=False)
        expect("certificate" in said, said)
        for node in cluster.nodes:
            restart(cluster, node, variables=(f"SSL_CERT_FILE={certificate}",))
        build(cluster, "trusted", repository.url, login="git")
        expect_equal("the commit", cluster.ask("image", "show", "trusted")["image"]["commit"], commit)
        build(cluster, "downgraded", f"{server.url}/moved/{plain.address}/app", succeeds=False)
        expect(any("/moved/" in line for line in server.requests()), "the redirect was not asked for")
        expect_equal("the requests over HTTP", plain.requests(), [])


CHECKS = (references, addresses, contents, https)
