import ClusterState
import CourseRules
import DeliveryRules
import Foundation
import JobModel
import Testing

@testable import Agent
@testable import ClusterStateTests
@testable import Replication

/// The whole log and the last snapshot of clusters of 0.4.0 (format 9), 0.5.0 (format 10) and 0.6.0 (format 11).
///
/// All come from the released agent's `state.sqlite` and never change. In the first two, the commands for logins,
/// links, invitations, VPN clients, a site's network and a machine class were appended to the log on disk, and the
/// agent applied them.
struct ReleasedClusterTests {
    /// Keys of messages, which a release may reword.
    private static let messageKeys: Set = ["message", "what"]

    private static func file(_ name: String) -> URL {
        URL(filePath: #filePath).deletingLastPathComponent().appending(path: "Stored/\(name)")
    }

    private static func bytes(_ name: String) throws -> Data { try Data(contentsOf: file(name)) }

    private static func snapshot(_ format: Int) throws -> ClusterState {
        try JSONDecoder(with: .all).decode(ClusterState.self, from: bytes("state-\(format).json"))
    }

    /// Every value with its path, so that a failure names the field.
    private static func fields(_ json: Data, masking masked: Set<String> = []) throws -> Set<String> {
        func leaves(_ value: Any, _ path: String) -> [String] {
            if let object = value as? [String: Any], !object.isEmpty {
                return object.flatMap { leaves(masked.contains($0.key) ? "" : $0.value, "\(path).\($0.key)") }
            }
            if let array = value as? [Any], !array.isEmpty {
                return array.enumerated().flatMap { leaves($0.element, "\(path)[\($0.offset)]") }
            }
            return ["\(path) = \(value)"]
        }
        return Set(leaves(try JSONSerialization.jsonObject(with: json), ""))
    }

    private static func differences(_ value: some Encodable, _ json: Data, masking: Set<String> = []) throws -> [String]
    {
        let written = try fields(JSONEncoder().encode(value), masking: masking)
        return try written.symmetricDifference(fields(json, masking: masking)).sorted()
    }

    @Test(arguments: [9, 10, 11])
    func `A released snapshot keeps every field`(format: Int) throws {
        let state = try Self.snapshot(format)
        let differences = try Self.differences(state, Self.bytes("state-\(format).json"))
        #expect(differences == [])
        #expect(state.version == format)
        #expect(state.access.isEnforced(.privacy) == (format >= 10))
    }

    @Test(arguments: [9, 10, 11])
    func `A released log gives the released snapshot`(format: Int) throws {
        var state = ClusterState(with: .all)
        var differences: [String] = []
        for line in try Self.bytes("cluster-\(format).jsonl").split(separator: UInt8(ascii: "\n")) {
            let command = try JSONDecoder(with: .all).decode(Command.self, from: line)
            differences += try Self.differences(command, Data(line))
            _ = state.apply(command)
        }
        differences += try Self.differences(state, Self.bytes("state-\(format).json"), masking: Self.messageKeys)
        #expect(differences == [])
    }

    @Test func `A read-only token of format 10 sees only its user's work`() throws {
        let released = try Self.snapshot(10).users.credentials(at: .epoch)
        #expect(released.first { $0.key.name == "webhook" }?.permissions == .view)
    }

    /// Replays a run of `RandomCluster` that is upgraded from format 10.
    ///
    /// The sample commands of formats 8 to 11 follow it. The snapshot is what 0.6.0 makes of them.
    @Test func `The logs of format 11 give the recorded snapshot`() throws {
        var state = ClusterState(with: .all)
        for log in ["random-11", "log-8", "log-9", "log-10", "log-11"] {
            for line in try Self.bytes("\(log).jsonl").split(separator: UInt8(ascii: "\n")) {
                _ = state.apply(try JSONDecoder(with: .all).decode(Command.self, from: line))
            }
        }
        let recorded = try Self.bytes("random-11.json")
        let afterReplay = try Self.differences(state, recorded, masking: Self.messageKeys)
        #expect(afterReplay == [])
        let afterReading = try Self.differences(
            JSONDecoder(with: .all).decode(ClusterState.self, from: recorded),
            recorded
        )
        #expect(afterReading == [])
    }

    /// The log has random builds, rollbacks and changes of a course; the snapshot is what 0.6.0 makes of it.
    @Test func `The features' rules give the state of format 11`() throws {
        var state = ClusterState(with: .all)
        for line in try Self.bytes("features-11.jsonl").split(separator: UInt8(ascii: "\n")) {
            _ = state.apply(try JSONDecoder(with: .all).decode(Command.self, from: line))
        }
        let differences = try Self.differences(state, Self.bytes("features-11.json"), masking: Self.messageKeys)
        #expect(differences == [])
    }

    @Test(arguments: [StateVersion.lastRelease, StateVersion.newest])
    func `A snapshot in parts keeps the features' data`(format: Int) async throws {
        var state = try JSONDecoder(with: .all).decode(ClusterState.self, from: Self.bytes("features-11.json"))
        _ = state.apply(.node(.registerNode(Bench.registration(1, at: 1000) { $0.speaks = format })))
        for number in 1000..<1300 {
            let job = Bench.specification("j\(number)")
            let submission = Submission(
                id: Bench.id(number),
                specification: job,
                submitter: Bench.user,
                time: Bench.at(1000)
            )
            _ = state.apply(.job(.submit(submission)))
        }
        try #require(state.isLarge && state.version == format)
        let read = try await ClusterState(snapshot: state.snapshot(), with: .all)
        let isSame = read == state
        #expect(isSame)
        #expect(read.deliveries.count == 2)
        #expect(read[CourseTable.self].all.count == 1)
    }
}
