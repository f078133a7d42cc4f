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
        for job: Recipe.Job = Recipe.Job(),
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
        return try await Recipe(options, manifest: Manifest(entries: Array(entries.values)), for: job) {
            let text = try #require(folder[$0])
            return isUTF16 ? ("\u{FEFF}" + text).utf16.flatMap { [UInt8($0 & 255), UInt8($0 >> 8)] } : Array(text.utf8)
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
        #expect(try await recipe(["pyproject.toml": text]).summary == "pyproject.toml with uv")
    }

    @Test func readingEndsAtItsTimeLimit() async {
        await #expect(throws: RecipeError.self) {
            try await Recipe(BuildOptions(), manifest: Manifest(entries: []), timeLimit: .zero) { _ in [] }
        }
    }

    /// Folders with the files that define their environment; each also gets `train.py`.
    private static let environments: [(Folder, defining: Set<String>)] = [
        ([:], []),
        (
            [
                "requirements.txt": "-r more/base.txt\n-f .\n./local\n", "more/base.txt": "-c pins.txt\nnumpy\n",
                "more/pins.txt": "numpy<2", "a.whl": "", "local/setup.py": "", "local/code.py": "", "more/x.py": "",
            ],
            ["requirements.txt", "more/base.txt", "more/pins.txt", "a.whl", "local/setup.py", "local/code.py"]
        ),
        (["requirements.txt": "-e .[fast]", "setup.py": "", "src/a.py": ""], ["requirements.txt", "setup.py"]),
        (
            ["requirements.txt": "numpy", "pyproject.toml": "[project]\nrequires-python = '>=3.13'"],
            ["requirements.txt"]
        ),
        (
            [
                "pyproject.toml": "[project]\nreadme = 'README.md'\nfile = ['deps.txt']\nexclude = ['train.py', '.']",
                "README.md": "", "deps.txt": "six",
            ],
            ["pyproject.toml", "deps.txt"]
        ),
        (
            [
                "uv.lock": "source = { editable = \"libs/a\" }\nsource = { directory = \"libs/b\" }",
                "pyproject.toml": "",
                "libs/a/pyproject.toml": "", "libs/a/a.py": "", "libs/b/setup.py": "", "libs/b/b.py": "",
            ],
            ["uv.lock", "pyproject.toml", "libs/a/pyproject.toml", "libs/b/setup.py", "libs/b/b.py"]
        ),
        (
            [
                "setup.py": "from fit.about import NEEDS\nsetup(ext_modules=[])", "fit/about.py": "", "fit/a.py": "",
                "x/a.c": "", "x/table": "", "x/b.py": "",
            ],
            ["setup.py", "fit/about.py", "x/a.c", "x/table"]
        ),
        (["setup.py": "setup(read(kind + '.txt'))", "needs/gpu.txt": ""], ["setup.py", "needs/gpu.txt"]),
        (
            [
                "setup.py": "setup(load(f'{kind}.json'), read(join(name, 'VERSION')), data=['*.csv'], end='.py')",
                "needs/gpu.json": "", "fit/VERSION": "", "fit/table.csv": "",
            ],
            ["setup.py", "needs/gpu.json", "fit/VERSION"]
        ),
        (["pyproject.toml": "[project]\n[tool.setuptools_scm]", "PKG-INFO": ""], ["pyproject.toml", "PKG-INFO"]),
        (["setup.py": "setup(read(join('needs', kind)))", "needs/run-base": ""], ["setup.py", "needs/run-base"]),
        (["renv.lock": "{}", "DESCRIPTION": "", "fit.R": ""], ["renv.lock", "DESCRIPTION"]),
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

    @Test func filesOfWindowsAreRead() async throws {
        let folder = [".dockerignore": ".env\r\n", "requirements.txt": "-r base.txt\r\n", "base.txt": ""]
        let found = try await recipe(folder, isUTF16: true) { $0.isEnvironmentOnly = false }
        #expect(found.ignoreRules == ".env\n" && found.files?["inputs"] == "./base.txt\0./requirements.txt\0")
    }

    private func job(_ command: String, hasGPUs: Bool = false) -> Recipe.Job {
        var job = Recipe.Job()
        job.command = command.split(separator: " ").map(String.init)
        job.hasGPUs = hasGPUs
        return job
    }

    @Test func oneFileDecidesAndTheOthersAreNamed() async throws {
        let project = "[project]\n[tool.poetry]"
        let cases: [(Folder, command: String, summary: String, unused: String?)] = [
            (["uv.lock": "", "pyproject.toml": project, "requirements.txt": ""], "", "uv.lock with uv", nil),
            (["poetry.lock": "", "env.yml": "dependencies:"], "", "poetry.lock with poetry", "env.yml"),
            (["pyproject.toml": project], "", "pyproject.toml with poetry", nil),
            (["conda.yaml": "dependencies:", "requirements.txt": ""], "", "conda.yaml with conda", "requirements.txt"),
            (["env.yml": "seed: 1", "setup.py": "setup()"], "", "setup.py with pip", nil),
            (["renv.lock": "", "requirements.txt": ""], "make", "requirements.txt with pip", "renv.lock"),
            (["renv.lock": "", "requirements.txt": ""], "Rscript a.R", "renv.lock with renv", "requirements.txt"),
            (["Project.toml": "[deps]", "Manifest.toml": ""], "", "Manifest.toml with julia", nil),
            (["a.py": "# /// script\n# ///\n", "b.py": ""], "python ./a.py", "a.py with uv", nil),
            (["a.py": "# /// script\n# ///\n", "requirements.txt": ""], "uv run a.py", "a.py with uv", nil),
            (
                ["a.py": "# /// script\n# ///\n", "requirements.txt": ""], "python a.py", "requirements.txt with pip",
                "a.py"
            ),
            (["uv.lock": "", "poetry.lock": ""], "poetry run a", "poetry.lock with poetry", "uv.lock"),
            (["a.py": "# /// script\n# ///\n", "b.py": ""], "python b.py", "the base image alone", nil),
        ]
        for (folder, command, summary, unused) in cases {
            let found = try await recipe(folder, for: job(command))
            #expect(found.summary == summary)
            if let unused { #expect(found.warnings.map { $0.hasSuffix("not \(unused).") } == [true], "\(summary)") }
            #expect(try await recipe(folder) { $0 = found.options }.key == found.key, "the node has no command")
        }
    }

    @Test func aNamedFileFindsItsLockFile() async throws {
        let folder = ["pyproject.toml": "[project]", "a b/pyproject.toml": "[project]", "a b/uv.lock": ""]
        #expect(try await recipe(folder) { $0.file = "a b/pyproject.toml" }.summary == "a b/uv.lock with uv")
    }

    @Test func onlyTheMetadataOfAScriptIsPartOfTheKey() async throws {
        func key(_ package: String, _ code: String) async throws -> String {
            let script = "# /// script\n# dependencies = ['\(package)']\n# ///\n\(code)"
            return try await recipe(["a.py": script], for: job("uv run a.py")).key
        }
        let original = try await key("six", "1")
        #expect(try await key("six", "2") == original)
        #expect(try await key("attrs", "1") != original)
    }

    @Test(arguments: [("environment.yml", true), ("requirements.txt", false)])
    func gpusChangeOnlyWhatCondaSolves(file: String, differs: Bool) async throws {
        let plain = try await recipe([file: "dependencies: []"])
        let forGPUs = try await recipe([file: "dependencies: []"], for: job("", hasGPUs: true))
        #expect((plain.key != forGPUs.key) == differs && (forGPUs.options.usesCUDA == true) == differs)
    }

    @Test(arguments: [(".python-version", "3.11", true), ("pyproject.toml", "requires-python = '>=3.10'", false)])
    func condaChoosesPythonUnlessItIsPinned(file: String, text: String, isPinned: Bool) async throws {
        let script = try await recipe(["environment.yml": "dependencies: [numpy]", file: text]).files?["conda-install"]
        #expect(script?.contains("CONDA_PINNED_PACKAGES") == isPinned)
    }

    @Test func aNewTagBuildsAgainAndANewCommitDoesNot() async throws {
        func key(_ version: String) async throws -> String {
            var job = Recipe.Job()
            job.gitVersion = { version }
            return try await recipe(["pyproject.toml": "[project]\n[tool.setuptools_scm]"], for: job).key
        }
        let original = try await key("v1-0-g1234567")
        #expect(try await key("v1-1-g7654321") == original)
        #expect(try await key("v2-0-g7654321") != original)
    }

    @Test(arguments: [("describe-name: v1.2", false), ("describe-name: $Format:%(describe)$", true)])
    func anArchiveKeepsItsOwnVersion(archival: String, isReplaced: Bool) async throws {
        let folder = ["pyproject.toml": "[project]\n[tool.setuptools_scm]", ".git_archival.txt": archival]
        #expect(try await (recipe(folder).files?[".git_archival.txt"] != nil) == isReplaced)
    }

    @Test func theBaseFollowsTheFiles() async throws {
        let cases: [(Folder, String)] = [
            ([:], "python:3.12-slim"), ([".python-version": "# pyenv\n3.10.4"], "python:3.10.4-slim"),
            (["pyproject.toml": "[project]\nrequires-python = '>=3.9, <3.12'"], "python:3.11-slim"),
            (["environment.yml": "dependencies: [r-base]"], "condaforge/miniforge3:latest"),
            (["pyproject.toml": "[tool.poetry.dependencies]\npython = \"~3.11\""], "python:3.11-slim"),
            (["pyproject.toml": "[project]\nrequires-python = \"==3.14.3\""], "python:3.14.3-slim"),
            (["requirements.txt": "numpy==1.24.1\nSciPy == 1.7.3"], "python:3.10-slim"),
            (["requirements.txt": "numpy==2.0.0\nscipy>=1.0"], "python:3.12-slim"),
            (["Pipfile": "[requires]\npython_version = \"3.9\""], "python:3.9-slim"),
            (["pyproject.toml": "[project]\n[tool.mypy]\npython_version = \"3.9\""], "python:3.12-slim"),
            (["poetry.lock": #"{file = "numpy-1.21.0-cp39-cp39-manylinux2010_x86_64.whl"}"#], "python:3.9-slim"),
            (["renv.lock": "{\"R\": {\n\"Version\": \"4.3.1\""], "rocker/r-ver:4.3.1"),
            (["Manifest.toml": "julia_version = \"1.10.4\""], "julia:1.10.4"),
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
            (["requirements-gpu.txt": ""], "requirements-gpu.txt: it is not read under this name"),
            (["package.json": "{}"], "package.json: these dependencies are not installed"),
            (["requirements.txt": "a\n\0"], "requirements.txt, line 2: this is not UTF-8"),
            (["apt.txt": "git\n$(reboot)"], "apt.txt, line 2: "), ([".python-version": "system"], ".python-version, "),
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
