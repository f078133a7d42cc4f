import JobModel
import ClusterState
import Foundation
import Testing

/// What older versions wrote is read, and what newer ones wrote is told apart from damage.
struct StoredFormTests {
    private static let folder = URL(filePath: #filePath).deletingLastPathComponent().appending(path: "Stored")

    private static func bytes(_ name: String) throws -> Data { try Data(contentsOf: folder.appending(path: name)) }

    @Test func aNewerFormatIsRefusedByName() throws {
        let format = ClusterState.newestVersion + 1
        let newer = Data(#"{"formatVersion": \#(format), "jobs": [], "limits": {}, "lastDecision": 0}"#.utf8)
        let error = #expect(throws: DecodingError.self) { try JSONDecoder().decode(ClusterState.self, from: newer) }
        #expect(error.map { "\($0)".contains("format \(format)") } == true)
    }

    /// The snapshot and the log of version 1, before there were nodes, as that version wrote them.
    @Test func aClusterOfVersionOneIsRead() throws {
        let state = try JSONDecoder().decode(ClusterState.self, from: Self.bytes("state-1.json"))
        #expect(state.jobs.map(\.state) == [.suspended, .checkpointing, .starting, .cancelled])
        #expect(state.jobs.allSatisfy { $0.assignedNode == nil && $0.specification.onPartition == .stop })
        #expect(state.jobs.allSatisfy { $0.specification.constraints == JobSpecification.Constraints() })
        #expect(state.limits.liveJobs == 50)
        #expect(state.nodes.isEmpty && state.audit.isEmpty && state.keyring == nil && state.clusterID == nil)
        #expect(state.version == ClusterState.oldestVersion)

        var replayed = ClusterState()
        for stored in try JSONDecoder().decode([Command].self, from: Self.bytes("log-1.json")) {
            #expect(replayed.apply(stored).acceptance != nil, "\(stored)")
        }
        #expect(replayed == state)
    }

    @Test func anOldStateIsWrittenAsTheNewVersionReadsIt() throws {
        let old = try JSONDecoder().decode(ClusterState.self, from: Self.bytes("state-1.json"))
        let again = try JSONDecoder().decode(ClusterState.self, from: JSONEncoder().encode(old))
        #expect(again == old)
    }

    @Test func aCommandOfANewerVersionIsNoDamage() throws {
        let stored = Data(#"{"teleport": {"job": "a"}}"#.utf8)
        let error = #expect(throws: UnknownCommand.self) { try JSONDecoder().decode(Command.self, from: stored) }
        #expect(error?.description.contains("'teleport'") == true)
        for damaged in [#"{"begin": {"job": 4}}"#, "{}", #"{"begin": {}, "teleport": {}}"#, "[]"] {
            #expect(throws: DecodingError.self, "\(damaged)") {
                try JSONDecoder().decode(Command.self, from: Data(damaged.utf8))
            }
        }
    }

    /// A new command adds a line to the log; those that are there never change.
    @Test func everyCommandKeepsItsBytesAndItsEffect() throws {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        var state = ClusterState()
        var names: Set<String> = []
        for line in try Self.bytes("log-7.jsonl").split(separator: UInt8(ascii: "\n")) {
            let command = try JSONDecoder().decode(Command.self, from: line)
            #expect(try encoder.encode(command) == line, "\(command)")
            names.insert(String(decoding: line.dropFirst(2).prefix { $0 != UInt8(ascii: "\"") }, as: UTF8.self))
            _ = state.apply(command)
        }

        let snapshot = try Self.bytes("state-7.json")
        #expect(try encoder.encode(state) == snapshot)
        #expect(try JSONDecoder().decode(ClusterState.self, from: snapshot) == state)
        for line in try (8...12).flatMap({ try Self.bytes("log-\($0).jsonl").split(separator: UInt8(ascii: "\n")) }) {
            #expect(try encoder.encode(JSONDecoder().decode(Command.self, from: line)) == line)
            names.insert(String(decoding: line.dropFirst(2).prefix { $0 != UInt8(ascii: "\"") }, as: UTF8.self))
        }
        #expect(names.sorted() == Command.storedNames)
    }
}
