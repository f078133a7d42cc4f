import ClusterModel
import Containers
import DatasetFiles
import LinuxSystem
import Testing

/// Uploads of real git repositories.
struct GitUploadTests {
    private let scratch = ScratchStore()

    /// Runs a script in an empty folder, and returns the folder `top` in it.
    private func repository(_ script: String, top: String = "top") throws -> UserFolder {
        try FileSystem.createFolder(scratch.folder)
        let start = """
            git() { command git -c user.name=a -c user.email=a@example.org -c protocol.file.allow=always "$@"; }
            cd "$0"; git init -q top; cd top

            """
        try #require(try ProcessRunner.runInForeground(["sh", "-ec", start + script, scratch.folder]).isSuccess)
        return try UserFolder("\(scratch.folder)/\(top)")
    }

    @Test func `Committed files and the files of the environment go along although they are ignored`() throws {
        let project = try repository(
            """
            mkdir -p pkg/data plots; touch pkg/data/code.py pkg/data/table notes.txt other.txt uv.lock .env.example .env
            touch plots/a.txt; git add pkg/data/code.py notes.txt .env.example
            printf 'data/\\n*.txt\\n*.lock\\n' >.gitignore
            """
        )
        #expect(try project.uploaded() == [".env.example", ".gitignore", "notes.txt", "pkg/data/code.py", "uv.lock"])
        #expect(try project.snapshot().0.manifest.entries.contains { $0.path == "plots" }, "a program may write there")
        #expect(try UserFolder(project.root + "/pkg").uploaded() == ["data/code.py"])
    }

    @Test(arguments: ["top", "second"])
    func `Submodules and worktrees have their own rules`(top: String) throws {
        let project = try repository(
            """
            git init -q ../lib; touch ../lib/table.csv; git -C ../lib add .; git -C ../lib commit -qm one
            echo '*.csv' >.gitignore; git submodule -q add ../lib third; git add .; git commit -qm one
            mkdir -p .git/info; echo private.txt >>.git/info/exclude; git worktree add -q ../second
            git -C ../second submodule -q update --init
            for folder in . ../second; do touch $folder/private.txt $folder/own.csv $folder/third/new.csv; done
            """,
            top: top
        )
        #expect(try project.uploaded() == [".gitignore", ".gitmodules", "third/new.csv", "third/table.csv"])
    }

    @Test func `A large ignored folder is named until the user has decided`() throws {
        let project = try repository(
            "mkdir data small .cache; truncate -s 20M data/a .cache/a; touch small/a; printf 'a*\\n*/\\n' >.gitignore"
        )
        #expect(try project.snapshot().warnings.hasPrefix("data/: not uploaded"))
        try project.write([".godwitignore": "/data/"])
        #expect(try project.snapshot().warnings.isEmpty)
        try project.write([".godwitignore": "", ".gitignore": "a*"])
        #expect(try project.snapshot().warnings.hasPrefix(".cache/*, data/*: not uploaded"))
    }

    @Test func `A project has its files' times and its version, and a build context has no times`() throws {
        let project = try repository("touch -d @1700000000.5 old; git add .; git commit -qm one; git tag v1.2.0")
        let snapshot = try project.snapshot().0
        #expect(snapshot.manifest.entries.map(\.modified) == [Timestamp(rawValue: 1_700_000_000_500_000_000)])
        #expect(snapshot.gitVersion?.hasPrefix("v1.2.0-0-g") == true)
        let context = try project.snapshot(.buildContext(file: "Dockerfile")).0
        #expect(context.manifest.entries.map(\.stamp) == [""])
    }
}
