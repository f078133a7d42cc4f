import ClusterModel
import Containers
import DatasetFiles
import Foundation
import LinuxSystem
import Testing

/// A folder that a test fills and inspects by relative paths.
struct UserFolder {
    let root: String

    init(_ root: String, _ files: [String: String] = [:]) throws {
        self.root = root
        try FileSystem.createFolder(root)
        try write(files)
    }

    func write(_ files: [String: String]) throws {
        for (path, text) in files {
            try FileSystem.createFolder(FileSystem.parent(of: "\(root)/\(path)"))
            try FileSystem.removeAll("\(root)/\(path)")
            try FileSystem.create("\(root)/\(path)", mode: 0o644).write(Array(text.utf8))
        }
    }

    func link(_ path: String, to target: String) throws { try FileSystem.link("\(root)/\(path)", to: target) }

    subscript(path: String) -> String? { try? FileSystem.readText("\(root)/\(path)") }

    func snapshot(_ rules: UploadRules = .project(except: [])) throws -> (FolderSnapshot, warnings: String) {
        var warnings = ""
        let snapshot = try FolderSnapshot(root, rules: rules) { if case .warning(let text) = $0 { warnings += text } }
        return (snapshot, warnings)
    }

    func uploaded(_ rules: UploadRules = .project(except: [])) throws -> [String] {
        try snapshot(rules).0.manifest.entries.filter { $0.kind != .folder }.map(\.path)
    }
}

struct UploadRulesTests {
    /// The tests of the Python client read the same file.
    struct Case: Decodable, CustomTestStringConvertible {
        let name: String
        let rules: String
        let files: [String: String]
        let uploaded: [String]

        var testDescription: String { name }
    }

    private let scratch = ScratchStore()

    private func folder(_ files: [String: String] = [:]) throws -> UserFolder {
        try UserFolder(scratch.folder + "/project", files)
    }

    static func cases() throws -> [Case] {
        let bytes = try FileSystem.read(FileSystem.parent(of: #filePath) + "/Ignore/cases.json")
        return try JSONDecoder().decode([Case].self, from: Data(bytes))
    }

    @Test(arguments: try cases())
    func `The shared cases hold`(example: Case) throws {
        let rules: UploadRules = example.rules == "project" ? .project(except: []) : .buildContext(file: "Dockerfile")
        #expect(try folder(example.files).uploaded(rules) == example.uploaded)
    }

    @Test(arguments: [1, 2, 3] as [UInt64])
    func `Random patterns ignore what git ignores`(seed: UInt64) throws {
        var state = seed
        func pick<Item>(_ items: [Item]) -> Item {
            state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            return items[Int(state >> 33) % items.count]
        }
        let folders = ["a", "b", "ab", "c d"]
        let names = ["x", "a.o", "b.c", ".h", "#n", "!i", "[s]", "e ", "ä", "7"]
        let parts =
            folders + names + [
                "*", "*", "**", "**", "?", "??", "a*", "*.?", "*b*", "[a-c]", "[!a]*", "[^x]", "[[:digit:]]", "[]x]",
                "[a-]", "[z-a]", "[a/x]", "[!/]", "[.-9]", "[", "\\[s]", "\\#n", "\\!i", "e\\ ", "\\", "",
            ]
        func line() -> String {
            let path = (0..<pick([1, 1, 2, 2, 3])).map { _ in pick(parts) }.joined(separator: "/")
            return pick(["", "", "!"]) + pick(["", "", "/"]) + path + pick(["", "", "", "/", " "])
                + pick(["\n", "\r\n"])
        }
        var files: [String: String] = [:]
        for tree in 0..<40 {
            func place() -> String { "\(tree)/" + (0..<pick([0, 1, 2, 3])).map { _ in pick(folders) + "/" }.joined() }
            for _ in 0..<15 { files[place() + pick(names)] = "" }
            for path in ["\(tree)/", "\(tree)/\(pick(folders))/"] {
                files[path + ".gitignore"] = pick(["", "\u{FEFF}"]) + (0..<4).map { _ in line() }.joined()
            }
        }
        let project = try folder(files)
        try FileSystem.writeAtomically(files.keys.map { "./\($0)\0" }.joined(), to: scratch.folder + "/paths")
        let script = """
            cd "$0" && export HOME="$0" XDG_CONFIG_HOME="$0" GIT_CONFIG_NOSYSTEM=1 && git init -q --template= &&
            git check-ignore -z --stdin <../paths >../ignored
            """
        #expect(try ProcessRunner.runInForeground(["sh", "-c", script, project.root]).isSuccess)
        let ignored = try FileSystem.readText(scratch.folder + "/ignored").split(separator: "\0").map {
            String($0.dropFirst(2))
        }
        #expect(ignored.count > 50)
        // Without the repository, the patterns are matched without git.
        for removed in ["nothing", ".git"] {
            try FileSystem.removeAll("\(project.root)/\(removed)")
            let differences = Set(try project.uploaded()).symmetricDifference(Set(files.keys).subtracting(ignored))
            #expect(differences.isEmpty, "\(differences.map { files[$0.prefix { $0 != "/" } + "/.gitignore"] })")
        }
    }

    @Test func `A project in a repository follows the files above it, unless they ignore it`() throws {
        let repository = try folder([
            ".git/HEAD": "", ".gitignore": "*.log\n/p/data\n/play\n", "p/a": "", "p/a.log": "", "p/data/x": "",
            "play/a.log": "",
        ])
        #expect(try UserFolder(repository.root + "/p").uploaded() == ["a"])
        #expect(try UserFolder(repository.root + "/play").uploaded() == ["a.log"])
    }

    @Test func `Links that lead out are refused, and pipes are skipped only in a project`() throws {
        let project = try folder(["d/a": "", ".env": ""])
        try project.link("d/inner", to: "../d/a")
        try project.link("d/whole", to: try #require(PathDescriptor(project.root).realPath) + "/d/a")
        try project.link("outer", to: "../other")
        #expect(unsafe mkfifo(project.root + "/pipe", 0o600) == 0)
        #expect(throws: ContentError.self) { try project.snapshot() }
        let (snapshot, warnings) = try project.snapshot(.project(except: ["outer"]))
        #expect(snapshot.manifest.entries.filter { $0.kind == .link }.map(\.content) == ["../d/a", "./../d/a"])
        for name in ["pipe", ".env"] { #expect(warnings.contains(name)) }
        #expect(throws: ContentError.self) { try project.snapshot(.everything(except: ["outer"])) }
        #expect(throws: ContentError.self) { try project.snapshot(.everything(except: ["pipe"])) }
        let rules = UploadRules.everything(except: ["pipe", "outer"])
        #expect(try project.uploaded(rules) == ["d/a", "d/inner", "d/whole"])
        #expect(try project.snapshot(rules).warnings.contains(".env"))
    }

    @Test func `Datasets and archives leave credentials out unless a pattern includes them`() throws {
        let data = try folder(["a": "", ".env": "", "d/.ssh/key": "", ".git/config": "", "tools/pyvenv.cfg": ""])
        #expect(try data.uploaded(.everything(except: [])) == ["a", "tools/pyvenv.cfg"])
        #expect(try data.uploaded(.everything(except: ["!.env"])) == [".env", "a", "tools/pyvenv.cfg"])
        #expect(try data.uploaded() == ["a"])
        #expect(try ArchiveListing(data.root, excluding: []).paths == ["a", "d", "tools", "tools/pyvenv.cfg"])
        #expect(try ArchiveListing(data.root, excluding: ["!.git"]).paths?.contains(".git/config") == true)
    }

    @Test func `A chain of links cannot lead out, and a detour within the folder is shortened`() throws {
        let project = try folder(["d/a": ""])
        try project.link("d/top", to: "..")
        try project.link("chain", to: "d/top/..")
        try project.link("detour", to: "d/top/d/../d/a")
        #expect(throws: ContentError.self) { try project.snapshot(.everything(except: [])) }
        for rules in [UploadRules.project(except: ["chain"]), .everything(except: ["chain"])] {
            let links = try project.snapshot(rules).0.manifest.entries.filter { $0.kind == .link }
            #expect(links.map { "\($0.path) \($0.content)" } == ["d/top ..", "detour ./d/a"])
        }
    }

    @Test func `Patterns in UTF-16 are read`() throws {
        let project = try folder(["\u{E4}": "", "b": "", "c": ""])
        func save(_ name: String, _ text: String, as encoding: String.Encoding) throws {
            try FileSystem.writeAtomically(Array(#require(text.data(using: encoding))), to: "\(project.root)/\(name)")
        }
        try save(".gitignore", "\u{FEFF}\u{E4}\r\n", as: .utf16LittleEndian)
        try save(".godwitignore", "\u{FEFF}b\r\n.g*\r\n", as: .utf16BigEndian)
        #expect(try project.uploaded() == ["c"])
        try save(".godwitignore", "\u{E4}\n", as: .isoLatin1)
        #expect(throws: ContentError.self) { try project.uploaded() }
    }

    @Test func `Files that grow, shrink or go while a project is read do not stop it`() throws {
        let project = try folder(["a": "first", "gone": "x", "grows": "12", "shrinks": "1234"])
        var isChanged = false
        let snapshot = try FolderSnapshot(project.root, rules: .project(except: [])) { _ in
            guard !exchange(&isChanged, with: true) else { return }
            try? project.write(["grows": "1234", "shrinks": "1"])
            try? FileSystem.removeAll(project.root + "/gone")
        }
        #expect(snapshot.manifest.entries.map { "\($0.path) \($0.size)" } == ["a 5", "grows 2", "shrinks 1"])
        #expect(try snapshot.read("grows", limit: 10) == Array("12".utf8))
    }

    @Test func `Hostile patterns take little time`() {
        let patterns = PathPatterns(git: Array((repeatElement("**/*a*a*a*a*a*a/", count: 20).joined() + "b").utf8))
        let path = repeatElement(String(repeating: "a", count: 30), count: 60).joined(separator: "/")
        #expect(patterns.excludes(path, isFolder: false) == nil)
    }
}
