import ClusterModel
import LinuxSystem
import Providers
import Testing

/// A folder of one test's own, with the scripts that it writes.
struct Workbench {
    let folder = "/tmp/godwit-providers-\(UInt64.random(in: .min ... .max))"

    init() throws { try FileSystem.createFolder(folder, mode: 0o700) }

    func remove() { try? FileSystem.removeAll(folder) }

    /// Returns the path of a new program, in which `$bench` is the folder.
    @discardableResult
    func script(_ name: String, _ body: String) throws -> String {
        try install(name, "#!/usr/bin/env bash\nset -eu\nbench=\(folder)\n\(body)\n")
    }

    func install(_ name: String, _ text: String) throws -> String {
        let path = "\(folder)/\(name)"
        try FileSystem.writeAtomically(text, to: path, mode: 0o755)
        return path
    }

    func lines(_ name: String) -> [String] {
        ((try? FileSystem.readText("\(folder)/\(name)")) ?? "").split(separator: "\n").map(String.init)
    }

    /// What a provider's file with these keys is told; nothing when it was taken.
    static func problems(
        _ pairs: KeyValuePairs<String, [String]>,
        keys: [String],
        _ read: (DocumentMapping, inout DocumentReader) -> (any Provider)?
    ) throws -> [String] {
        let entries = pairs.enumerated().map { line, pair in
            let place = SourcePosition(line: line + 1, column: 1)
            let nodes = pair.value.map { DocumentNode(content: .scalar(text: $0, isQuoted: false), position: place) }
            let value = nodes.count == 1 ? nodes[0] : DocumentNode(content: .sequence(nodes), position: place)
            return (key: DocumentKey(text: pair.key, position: place), value: value)
        }
        var reader = DocumentReader(keys: keys)
        let root = DocumentNode(content: .mapping(entries), position: SourcePosition(line: 0, column: 1))
        let mapping = reader.mapping(root, path: "")
        let provider = read(try #require(mapping), &reader)
        #expect((provider == nil) == !reader.problems.isEmpty)
        return reader.problems.map { "\($0.position.line) \($0.path)" }
    }
}

func machineIdentity(_ name: String) -> MachineIdentity {
    MachineIdentity(clusterID: "test", name: name, token: "0123456789abcdef")
}

/// The error that a call must end with.
func failure(
    sourceLocation: SourceLocation = #_sourceLocation,
    _ call: () async throws -> Void
) async throws -> ProviderError {
    try await #require(throws: ProviderError.self, sourceLocation: sourceLocation) { try await call() }
}

func eventually(sourceLocation: SourceLocation = #_sourceLocation, _ holds: () async throws -> Bool) async throws {
    let end = ContinuousClock.now + .seconds(120)
    while try await !holds() {
        try #require(ContinuousClock.now < end, sourceLocation: sourceLocation)
        try await Task.sleep(for: .milliseconds(10))  // polls: another process
    }
}
