"""Which files are uploaded, and how."""

import hashlib
import json
import os
import random
import shutil
import subprocess
from pathlib import Path
from typing import Any
from unittest import mock

from support import Answer, Case, Request, problem

from godwit import Client, Error
from godwit._folder import scan
from godwit._ignore import Rules

SHARED_CASES = Path(__file__).parents[3] / "Tests/SubsystemsTests/Ignore/cases.json"


def uploaded(root: Path) -> list[str]:
    return sorted(entry["path"] for entry in scan(root, Rules.of_project(root)) if entry["kind"] != "folder")


class RuleTests(Case):
    def test_the_cases_of_the_linux_cli(self) -> None:
        cases = [case for case in json.loads(SHARED_CASES.read_bytes()) if case["rules"] == "project"]
        self.assertTrue(cases)
        for index, case in enumerate(cases):
            with self.subTest(case["name"]):
                self.assertEqual(uploaded(self.write(case["files"], str(index))), sorted(case["uploaded"]))

    def test_random_patterns_mean_what_they_mean_to_git(self) -> None:
        chance, files = random.Random(1), {}
        names, globs = ["a", "b.py", "é", "c d"], ["a", "*", "**", "*.py", "?", "??", "[ab]*", "[!a]", "c d", "é"]
        globs += ["[a-c].p[]y]", "[b-a].py", "[[:alpha:]]*", "[^[:punct:]]", "[", "[]", "\\a", "c\\ d", "***"]
        globs += ["a[/]*", "[a/b]*", "a[!x]b.py"]
        for case in range(60):
            for folder in ("", "a/"):
                lines = [
                    chance.choice(["", "", "!", "/", "!/"])
                    + "/".join(chance.choices(globs, k=chance.randint(1, 3)))
                    + chance.choice(["", "", "/", " "])
                    for _ in range(3)
                ]
                files[f"{case}/{folder}.gitignore"] = "\n".join(lines)
            for depth in (0, 1, 1, 2, 2, 2):
                files[f"{case}/" + "/".join([*chance.choices(["a", "é"], k=depth), chance.choice(names[1::2])])] = ""
        root = self.write(files)
        subprocess.run(["git", "init", "--quiet", root], check=True)
        listed = subprocess.check_output(["git", "ls-files", "-z", "--others", "--exclude-standard"], cwd=root)
        self.assertEqual(uploaded(root), sorted(listed.decode().split("\0")[:-1]))
        # Without the repository, the patterns are matched without git.
        shutil.rmtree(root / ".git")
        self.assertEqual(uploaded(root), sorted(listed.decode().split("\0")[:-1]))

    def test_committed_files_and_lock_files_go_along(self) -> None:
        files = dict.fromkeys(["data/code.py", "data/table", "uv.lock", ".env.example", "inner/a.lock"], "")
        root = self.write(files | {".gitignore": "data/\n*.lock\n"})
        for words in (["init", "-q"], ["add", "-f", "data/code.py", ".env.example"], ["init", "-q", "inner"]):
            subprocess.run(["git", *words], cwd=root, check=True)
        self.assertEqual(uploaded(root), [".env.example", ".gitignore", "data/code.py", "inner/a.lock", "uv.lock"])

    def test_including_a_folder_does_not_include_its_secrets(self) -> None:
        root = self.write({".gitignore": "data", ".godwitignore": "!data", "data/a": "", "data/.env": ""})
        self.assertEqual(uploaded(root), [".gitignore", ".godwitignore", "data/a"])
        self.assertIn("data/.env is left out", self.warnings[0])

    def test_a_dataset_leaves_credentials_out_unless_they_are_named(self) -> None:
        root = self.write({"a": "", ".env": "", ".ssh/key": ""})
        for lines, wanted in (([], ["a"]), (["!.env"], [".env", "a"])):
            self.assertEqual([entry["path"] for entry in scan(root, Rules.of_dataset(root, lines))], wanted)
        self.assertIn(".env is left out", self.warnings[0])

    def test_what_cannot_be_uploaded_gets_a_warning(self) -> None:
        root = self.write({"a/b": ""})
        (root / "a/inside").symlink_to("../a/b")
        os.mkfifo(root / "pipe")
        (root / "a/full").symlink_to(root / "a/b")
        self.assertEqual(uploaded(root), ["a/b", "a/full", "a/inside"])
        self.assertEqual(len(self.warnings), 1)

    def test_links_that_lead_out_are_refused(self) -> None:
        root = self.write({"a/b": ""})
        for name, target in {"a/up": "../..", "absolute": "/", "around": "a/top/.."}.items():
            (root / name).symlink_to(target)
            with self.assertRaisesRegex(Error, f"{name} is a link"):
                uploaded(root)
            (root / name).unlink()

    def test_a_chain_of_links_cannot_lead_out(self) -> None:
        root = self.write({"d/a": ""})
        for name, target in {"d/top": "..", "chain": "d/top/..", "detour": "d/top/d/../d/a"}.items():
            (root / name).symlink_to(target)
        self.assertRaisesRegex(Error, "chain is a link", uploaded, root)
        (root / "chain").unlink()
        links = {entry["path"]: entry["target"] for entry in scan(root, Rules.of_project(root)) if "target" in entry}
        self.assertEqual(links, {"d/top": "..", "detour": "./d/a"})

    def test_patterns_in_utf_16_are_read(self) -> None:
        root = self.write({"ä": "", "b": "", "c": ""})
        (root / ".gitignore").write_text("\ufeffä\r\n", "utf-16-le")
        (root / ".godwitignore").write_text("\ufeffb\r\n.g*\r\n", "utf-16-be")
        self.assertEqual(uploaded(root), ["c"])
        (root / ".godwitignore").write_text("ä\n", "latin-1")
        self.assertRaisesRegex(Exception, "not UTF-8", uploaded, root)

    def test_on_macos_a_decomposed_name_matches(self) -> None:
        root = self.write({".gitignore": "\u00e4\n.g*", "a\u0308": "", "b": ""})
        with mock.patch("sys.platform", "darwin"):
            self.assertEqual(uploaded(root), ["b"])

    def test_on_windows_a_script_is_executable(self) -> None:
        root = self.write({"run.sh": "#!/bin/sh\r\n", "text": "a"})
        (root / "text").chmod(0o755)
        with mock.patch("godwit._folder.IS_WINDOWS", True):
            self.assertEqual([entry["kind"] for entry in scan(root, Rules())], ["executable", "file"])
        self.assertIn("line endings", self.warnings[0])


class TransferTests(Case):
    def setUp(self) -> None:
        super().setUp()
        self.stored: dict[str, bytes] = {}
        self.stack.enter_context(mock.patch("godwit._files.BATCH_BYTES", 3000))

    def receive(self, request: Request) -> Answer:
        line, _, data = request.body.partition(b"\n")
        head = json.loads(line)
        entries: dict[str, Any] = {entry["path"]: entry for entry in head["entries"]}
        offset = int(head["offsetBytes"])
        for entry in map(entries.__getitem__, head["contents"]):
            count = entry["sizeBytes"] - offset
            content = self.stored.pop(entry["sha256"], b"")[:offset] + data[:count]
            if len(content) == entry["sizeBytes"] and hashlib.sha256(content).hexdigest() != entry["sha256"]:
                return problem(409, "it differs")
            self.stored[entry["sha256"]], data, offset = content, data[count:], 0
        left = {
            path: entry["sizeBytes"] - len(self.stored.get(entry["sha256"], b"")) for path, entry in entries.items()
        }
        if not (missing := [path for path, count in left.items() if count]):
            return {"version": {"version": 3}}
        offset = entries[missing[0]]["sizeBytes"] - left[missing[0]]
        return {"missing": missing, "offsetBytes": str(offset), "missingBytes": str(sum(left.values()))}

    def test_an_upload_resumes_after_lost_replies(self) -> None:
        files = {"a": "a" * 10, "b": "".join(map(str, range(4000))), "c": "c"}
        url = self.serve(lambda request: [self.receive(request), b""][len(self.requests) in (2, 5)])
        self.assertEqual(Client(url, "secret").dataset("scans").upload(self.write(files)), 3)
        self.assertEqual(sorted(self.stored.values()), sorted(text.encode() for text in files.values()))

    def test_a_file_that_changes_is_read_again(self) -> None:
        for text in ("same size", "short"):

            def answer(request: Request, text: str = text) -> Answer:
                self.write({"a": text})
                return self.receive(request)

            Client(self.serve(answer), "secret").dataset("scans").upload(self.write({"a": "the first"}))
            self.assertIn(text.encode(), self.stored.values())
