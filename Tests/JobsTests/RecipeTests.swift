import DatasetFiles
import Digests
import JobModel
import Recipes
import Testing

/// The recipes of folders that are given as texts; a text that begins with `->` is a link.
struct RecipeTests {
    private typealias Folder = [String: String]

    private func recipe(
        _ folder: Folder,
        isUTF16: Bool = false,
        _ change: (inout BuildOptions) -> Void = { _ in }
    ) async throws -> Recipe {
        var entries: [String: Manifest.Entry] = [:]
        for (path, text) in folder {
            let digest = try RunningDigest.of(text: text)
            entries[path] =
                text.hasPrefix("->")
                ? .init(.link, path: path, content: String(text.dropFirst(2)))
                : .init(.file, path: path, size: Int64(text.utf8.count), content: digest)
            var parent = Manifest.split(path).folder
            while let next = parent {
                entries[next] = .init(.folder, path: next)
                parent = Manifest.split(next).folder
            }
        }
        var options = BuildOptions()
        options.isEnvironmentOnly = true
        change(&options)
        return try await Recipe(options, manifest: Manifest(entries: Array(entries.values))) {
            let text = try #require(folder[$0])
            return isUTF16 ? text.utf16.flatMap { [UInt8($0 & 255), UInt8($0 >> 8)] } : Array(text.utf8)
        }
    }

    private func error(_ folder: Folder, _ change: (inout BuildOptions) -> Void = { _ in }) async -> String {
        do { return "no error: " + (try await recipe(folder, isUTF16: false, change).summary) } catch {
            return "\(error)"
        }
    }

    @Test func aBuildDoesNotReadIgnoredPaths() async throws {
        let folder: Folder = [
            "Dockerfile": "FROM debian\nCOPY . /app", ".dockerignore": "docs", "weights.bin": "", "docs/logo.png": "",
        ]
        let found = try await recipe(folder) { $0.isEnvironmentOnly = false }
        #expect(found.readPaths(among: ["docs/logo.png", "weights.bin", "other"], folder: nil) == ["weights.bin"])
    }

    @Test(.timeLimit(.minutes(2)), arguments: ["\n", "\ndynamic = ["])
    func aLongProjectFileIsReadInTime(line: String) async throws {
        let text = "[project]" + String(repeating: line, count: 200_000 / line.count)
        #expect(try await recipe(["pyproject.toml": text]).summary == "pyproject.toml")
    }

    @Test func readingEndsAtItsTimeLimit() async {
        await #expect(throws: RecipeError.self) {
            try await Recipe(BuildOptions(), manifest: Manifest(entries: []), timeLimit: .zero) { _ in [] }
        }
    }

    /// Folders with the files that define their environment; each also gets `train.py`.
    private static let environments: [(Folder, defining: Set<String>)] = [
        ([:], []),
        (["apt.txt": "libgl1 # for OpenCV", ".python-version": "3.11\n"], ["apt.txt", ".python-version"]),
        (
            [
                "requirements.txt": "-r more/base.txt\n-f .\n./local\n", "more/base.txt": "-c pins.txt\nnumpy\n",
                "more/pins.txt": "numpy<2", "a.whl": "", "local/setup.py": "", "local/code.py": "", "more/x.py": "",
            ],
            ["requirements.txt", "more/base.txt", "more/pins.txt", "a.whl", "local/setup.py", "local/code.py"]
        ),
        (["requirements.txt": "-e .[fast]", "setup.py": "", "src/a.py": ""], ["requirements.txt", "setup.py"]),
        (
            ["requirements.txt": "numpy", "pyproject.toml": "[project]\nrequires-python = \">=3.13\""],
            ["requirements.txt", "pyproject.toml"]
        ),
        (["pyproject.toml": "[project]\nname = 'a'", "README.md": ""], ["pyproject.toml"]),
        (["pyproject.toml": "[tool.ruff]"], []), (["Requirements.TXT": "numpy"], ["Requirements.TXT"]),
        (["environment.yml": "dependencies: [numpy, {pip: [-r r.txt]}]", "r.txt": "a"], ["environment.yml", "r.txt"]),
        (
            ["Dockerfile": "FROM a\nCOPY req*.txt conf /x/", "requirements.txt": "", "conf/a": "", "b.txt": ""],
            ["Dockerfile", "requirements.txt", "conf/a"]
        ),
    ]

    @Test func theKeyCoversExactlyTheFilesThatDefineAnEnvironment() async throws {
        for (files, defining) in Self.environments {
            let folder = files.merging(["train.py": ""]) { $1 }
            let key = try await recipe(folder).key
            for (path, text) in folder {
                let changed = try await recipe(folder.merging([path: text + "\n# changed"]) { $1 })
                #expect((changed.key != key) == defining.contains(path), "\(path) of \(files.keys.sorted())")
            }
        }
    }

    @Test func theEntriesAloneGiveTheSameRecipe() async throws {
        for (folder, _) in Self.environments {
            let whole = try await recipe(folder)
            let kept = try await recipe(folder.filter { path, _ in whole.entries.contains { $0.path == path } })
            #expect(kept.key == whole.key, "\(folder.keys.sorted())")
            #expect(kept.dockerfile == whole.dockerfile)
        }
    }

    @Test func codeInTheImageOrUnderTestIsPartOfTheKey() async throws {
        let changes: [(inout BuildOptions) -> Void] = [{ $0.isEnvironmentOnly = false }, { $0.test = ["pytest"] }]
        for change in changes {
            let one = try await recipe(["requirements.txt": "a", "a.py": "1"], change)
            let other = try await recipe(["requirements.txt": "a", "a.py": "2"], change)
            #expect(one.key != other.key)
            #expect(one.dockerfile == other.dockerfile, "the step for the dependencies stays in the cache")
        }
    }

    @Test func aChangedWheelChangesTheStepThatInstallsIt() async throws {
        let one = try await recipe(["requirements.txt": "-f wheels\na", "wheels/a.whl": "1"])
        let other = try await recipe(["requirements.txt": "-f wheels\na", "wheels/a.whl": "2"])
        #expect(one.dockerfile != other.dockerfile)
    }

    @Test(arguments: [
        "RUN --mount=type=bind,source=/list,target=/l cat /l", "COPY list /\nFROM b\nRUN --mount=from=s,target=/s ls",
    ])
    func aChangeInAMountChangesItsStep(steps: String) async throws {
        func dockerfile(_ change: Folder) async throws -> String {
            let folder = ["Dockerfile": "FROM a AS s\n\(steps)", "list": "1", "other": "1"]
            return try await recipe(folder.merging(change) { $1 }).dockerfile
        }
        let original = try await dockerfile([:])
        #expect(try await dockerfile(["list": "2"]) != original)
        #expect(try await dockerfile(["other": "2"]) == original)
    }

    @Test func buildahAndPythonGetPlainUTF8() async throws {
        let folder = [".dockerignore": "\u{FEFF}.env\r\n", "pyproject.toml": "[project]\rname\u{A0}= 'a'"]
        for isUTF16 in [false, true] {
            let found = try await recipe(folder, isUTF16: isUTF16) { $0.isEnvironmentOnly = false }
            #expect(found.ignoreRules == ".env\n")
            #expect(found.files?["pyproject.toml"] == "[project]\nname = 'a'")
        }
    }

    @Test func aNamedProjectFileInstallsItsOwnFolder() async throws {
        let package = "[project]\n[build-system]"
        let found = try await recipe(["pyproject.toml": package, "a b/pyproject.toml": package]) {
            $0.file = "a b/pyproject.toml"
        }
        #expect(found.files?["requirements.txt"] == "-e './a b'\n")
    }

    @Test func aListFromWindowsIsRead() async throws {
        let text =
            "\u{FEFF}--no-index --find-links=.\\wheels\r\nnumpy==2.0 \\\r\n --hash=sha256:0\r\npywin32==306\r\n.\\wheels\\a.whl\r\n"
        let found = try await recipe(["requirements.txt": text, "wheels/a.whl": ""], isUTF16: true)
        #expect(
            found.files?["requirements.txt"]
                == "--no-index -f './wheels'\nnumpy==2.0  --hash=sha256:0\n./wheels/a.whl \n"
        )
        #expect(found.warnings.map { $0.contains("line 4: pywin32") } == [true])
    }

    @Test func theBaseFollowsTheFiles() async throws {
        let cases: [(Folder, String)] = [
            ([:], "python:3.12-slim"), ([".python-version": "# pyenv\n3.10.4"], "python:3.10.4-slim"),
            (["pyproject.toml": "[project]\nrequires-python = '>=3.9, <3.12'"], "python:3.11-slim"),
            (["environment.yml": "dependencies: [r-base]"], "condaforge/miniforge3:latest"),
            (["Containerfile": "FROM debian", "requirements.txt": "-r missing"], "debian"),
        ]
        for (folder, base) in cases { #expect(try await recipe(folder).bases.map(\.name) == [base]) }
        #expect(try await recipe([".python-version": "pypy"]) { $0.base = "a/b:1" }.bases.map(\.name) == ["a/b:1"])
    }

    @Test func everyImageOfADockerfileIsFound() async throws {
        let digest = String(repeating: "a", count: 64)
        let text = """
            # syntax=docker/dockerfile:1
            ARG VERSION=1
            ARG NAME="tools:${VERSION}"
            from --platform=$BUILDPLATFORM $NAME AS Tools
            FROM ${OTHER:-example.org:5000/base:2}@sha256:\(digest) \\
              # a comment
              as final
            COPY --link --from=tools /a /a
            COPY --from=0 /a /b
            COPY --from=nginx:${VERSION} /a /c
            RUN --mount=type=bind,from=busybox,target=/b <<EOF
            FROM here
            EOF
            FROM unused
            """
        let found = try await recipe(["Dockerfile": text]) {
            $0.target = "final"
            $0.arguments = [.init(name: "VERSION", value: "7")]
        }
        let names = ["tools:7", "example.org:5000/base:2@sha256:\(digest)", "nginx:7", "busybox"]
        #expect(found.bases.map(\.reference) == names.map { "docker://" + $0 })
        #expect(found.dockerfile.contains("FROM example.org:5000/base:sha256-\(digest) as final\nCOPY --from=tools"))
        #expect(found.dockerfile.hasSuffix(#"target=/b ["/bin/sh", "-c", "FROM here"]"# + "\n"))
    }

    @Test func aFolderAndItsLinksAreResolved() async throws {
        let folder = ["app/requirements.txt": "->lists/real.txt", "app/lists/real.txt": "numpy", "other": ""]
        let found = try await recipe(folder) { $0.folder = "app" }
        #expect(found.entries.map(\.path) == ["app", "app/lists", "app/lists/real.txt", "app/requirements.txt"])
    }

    @Test func errorsNameTheFileAndTheLine() async {
        let cases: [(Folder, String)] = [
            (["Dockerfile": "\nFROM oci:/var/lib/image"], "Dockerfile, line 2: 'oci:/var/lib/image' is neither"),
            (["Dockerfile": "ARG A\nFROM $A"], "Dockerfile, line 2: '$A' is neither"),
            (["Dockerfile": "RUN true"], "Dockerfile, line 1: only ARG"), (["Dockerfile": ""], "Dockerfile: it has no"),
            (["Dockerfile": "FROM a\nRUN <<END\n"], "Dockerfile, line 2: a here-document"),
            (["requirements.txt": "a\n-r ../b.txt"], "requirements.txt, line 2: '../b.txt' is not among"),
            (["requirements.txt": "-r b", "b": "->/etc/passwd"], "requirements.txt, line 1: 'b' is not among"),
            (["requirements.txt": "a @ file:///C:/ci/a"], "requirements.txt, line 1: 'file:///C:/ci/a' is not"),
            (["requirements.txt": "-e ."], "requirements.txt, line 1: '.' has neither"),
            (["apt.txt": "git\n$(reboot)"], "apt.txt, line 2: "), ([".python-version": "system"], ".python-version, "),
            (["environment.yml": "dependencies: numpy"], "environment.yml, line 1: expected a list"),
        ]
        for (folder, start) in cases {
            let message = await error(folder)
            #expect(message.hasPrefix(start))
        }
        #expect(await error(["Dockerfile": "FROM a AS b"]) { $0.target = "c" }.hasSuffix("to one of b"))
        #expect(await error([:]) { $0.file = "Dockerfile.gpu" }.hasPrefix("Dockerfile.gpu: the build's files have no"))
        #expect(await error([:]) { $0.folder = "gone" }.hasPrefix("gone: "))
        #expect(await error(["requirements.txt": "-r requirements.txt"]).hasPrefix("no error"))
    }
}
