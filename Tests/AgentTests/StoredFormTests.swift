import JobModel
import ClusterState
import Foundation
import Testing

@testable import Agent
@testable import ClusterStateTests

/// What older versions wrote is read, and what newer ones wrote is told apart from damage.
struct StoredFormTests {
    private static let folder = URL(filePath: #filePath).deletingLastPathComponent().appending(path: "Stored")

    private static func bytes(_ name: String) throws -> Data { try Data(contentsOf: folder.appending(path: name)) }

    @Test func aNewerFormatIsRefusedByName() throws {
        let format = ClusterState.newestVersion + 1
        let newer = Data(#"{"formatVersion": \#(format), "jobs": [], "limits": {}, "lastDecision": 0}"#.utf8)
        let error = #expect(throws: DecodingError.self) {
            try JSONDecoder(with: .all).decode(ClusterState.self, from: newer)
        }
        #expect(error.map { "\($0)".contains("format \(format)") } == true)
    }

    /// The snapshot and the log of version 1, before there were nodes, as that version wrote them.
    @Test func aClusterOfVersionOneIsRead() throws {
        let state = try JSONDecoder(with: .all).decode(ClusterState.self, from: Self.bytes("state-1.json"))
        #expect(state.jobs.map(\.state) == [.suspended, .checkpointing, .starting, .cancelled])
        #expect(state.jobs.allSatisfy { $0.assignedNode == nil && $0.specification.onPartition == .stop })
        #expect(state.jobs.allSatisfy { $0.specification.constraints == JobSpecification.Constraints() })
        #expect(state.limits.liveJobs == 50)
        #expect(state.nodes.isEmpty && state.audit.isEmpty && state.keyring == nil && state.clusterID == nil)
        #expect(state.version == ClusterState.oldestVersion)

        var replayed = ClusterState(with: .all)
        for stored in try JSONDecoder(with: .all).decode([Command].self, from: Self.bytes("log-1.json")) {
            #expect(replayed.apply(stored).acceptance != nil, "\(stored)")
        }
        #expect(replayed == state)
    }

    @Test func anOldStateIsWrittenAsTheNewVersionReadsIt() throws {
        let old = try JSONDecoder(with: .all).decode(ClusterState.self, from: Self.bytes("state-1.json"))
        let again = try JSONDecoder(with: .all).decode(ClusterState.self, from: JSONEncoder().encode(old))
        #expect(again == old)
    }

    @Test func aCommandOfANewerVersionIsNoDamage() throws {
        let stored = Data(#"{"teleport": {"job": "a"}}"#.utf8)
        let error = #expect(throws: UnknownCommand.self) {
            try JSONDecoder(with: .all).decode(Command.self, from: stored)
        }
        #expect(error?.description.contains("'teleport'") == true)
        for damaged in [#"{"begin": {"job": 4}}"#, "{}", #"{"begin": {}, "teleport": {}}"#, "[]"] {
            #expect(throws: DecodingError.self, "\(damaged)") {
                try JSONDecoder(with: .all).decode(Command.self, from: Data(damaged.utf8))
            }
        }
    }

    /// A new command adds a line to the log; those that are there never change.
    @Test func everyCommandKeepsItsBytesAndItsEffect() throws {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        var state = ClusterState(with: .all)
        var names: Set<String> = []
        for line in try Self.bytes("log-7.jsonl").split(separator: UInt8(ascii: "\n")) {
            let command = try JSONDecoder(with: .all).decode(Command.self, from: line)
            #expect(try encoder.encode(command) == line, "\(command)")
            names.insert(String(decoding: line.dropFirst(2).prefix { $0 != UInt8(ascii: "\"") }, as: UTF8.self))
            _ = state.apply(command)
        }

        let snapshot = try Self.bytes("state-7.json")
        #expect(try encoder.encode(state) == snapshot)
        #expect(try JSONDecoder(with: .all).decode(ClusterState.self, from: snapshot) == state)
        for line in try (8...12).flatMap({ try Self.bytes("log-\($0).jsonl").split(separator: UInt8(ascii: "\n")) }) {
            #expect(try encoder.encode(JSONDecoder(with: .all).decode(Command.self, from: line)) == line)
            names.insert(String(decoding: line.dropFirst(2).prefix { $0 != UInt8(ascii: "\"") }, as: UTF8.self))
        }
        #expect(names.sorted() == Command.storedNames(with: .all))
    }

    /// The golden logs hold every command, so a new one has to be named here before a worker may say it.
    @Test func aWorkerMaySendOnlyTheListedCommands() throws {
        var open: Set<String> = []
        for log in ["log-7.jsonl", "log-8.jsonl"] {
            let file = Self.folder.appending(path: log)
            for line in try String(contentsOf: file, encoding: .utf8).split(separator: "\n") {
                let command = try JSONDecoder(with: .all).decode(Command.self, from: Data(line.utf8))
                guard (0...9).contains(where: { command.mayBeSent(from: NodeID(rawValue: "n\($0)")) }) else { continue }
                open.insert(String(line.dropFirst(2).prefix(while: \.isLetter)))
            }
        }
        let expected: Set = [
            "registerNode", "nodeLeft", "auditEntry", "waiting", "begin", "started", "adopted", "exited",
            "requestResize", "ledger", "allocate", "note",
            "beginCheckpoint", "checkpointRecorded", "checkpointFailed", "checkpointDamaged", "checkpointRetired",
            "restoreFailed", "releaseCheckpoint",
            "copyHeld", "copyDeclined", "copyDamaged", "copyGone", "migrationPrepared", "abortMigration", "handOver",
            "migrationFailed", "migrationDrained", "releaseLocks",
        ]
        #expect(open.subtracting(expected).isEmpty && open.count >= 25)
    }
}
