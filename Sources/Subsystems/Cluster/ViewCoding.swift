import ClusterState
import ControlMessages
import Digests
import FoundationEssentials
import JobModel
import Replication
import Storage
import SwiftProtobuf

/// The encoding of view updates: one line of JSON for the update, and one for each part; see proto/views.md.
enum ViewCoding {
    /// The version of the view protocol, without which a leader of 0.6.0 would send heartbeats.
    static let version: UInt32 = 1
    /// The maximum number of jobs that a node may ask to keep.
    static let knownJobLimit = 10_000
    /// The maximum number of digests in a request; a node with more parts gets its whole view again.
    static let digestLimit = 50_000
    private static let separator = UInt8(ascii: "\n")

    /// Sets the bytes and the digest of a part.
    static func encodePart(_ part: inout ViewPart) throws {
        part.bytes = try StateCoding.encode(part)
        part.digest = try digest(of: part.bytes)
    }

    /// Encodes an update whose parts are encoded already.
    static func encode(_ update: ViewUpdate) throws -> [UInt8] {
        var header = update
        header.changes.parts = []
        var bytes = try StateCoding.encode(header)
        for part in update.changes.parts {
            bytes.append(separator)
            bytes += part.bytes
        }
        return bytes
    }

    static func decode(_ bytes: [UInt8]) throws -> ViewUpdate {
        let lines = bytes.split(separator: separator).map { Array($0) }
        var update = try StateCoding.decode(ViewUpdate.self, from: lines.first ?? [])
        update.changes.parts = try lines.dropFirst().map { line in
            var part = try StateCoding.decode(ViewPart.self, from: line)
            part.digest = try digest(of: line)
            return part
        }
        return update
    }

    private static func digest(of bytes: [UInt8]) throws -> UInt64 {
        let digest = try RunningDigest()
        digest.update(bytes)
        return digest.bytes().prefix(8).reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
    }
}

extension WireViewFollowRequest {
    /// The request of a node that has `state`; with `resumes`, the first update is only the difference from that state.
    ///
    /// A view that another release has stored must not be resumed, because that release may have dropped fields.
    init(node: NodeID, state: ClusterState, resumes: Bool) {
        self.init()
        stateVersion = UInt32(ClusterState.newestVersion)
        viewVersion = ViewCoding.version
        knownJobs = state.jobsToKeep(on: node).suffix(ViewCoding.knownJobLimit).map(\.rawValue)
        let held = resumes ? state.viewDigests : []
        if held.count <= ViewCoding.digestLimit { digests = held }
    }
}

/// The state machine's outcome, whose name the generated message hides.
typealias CommandOutcome = Outcome

extension WireViewProposeReply.Outcome {
    /// Encodes an outcome, with only those of its effects that concern the jobs which `isVisible` selects.
    init(_ outcome: CommandOutcome, isVisible: (JobID) -> Bool) throws {
        self.init()
        switch outcome {
        case .refused(let refused):
            refusalCode = refused.code.rawValue
            refusal = refused.message
            if let cause = refused.reason { reason = Data(try StateCoding.encode(cause)) }
        case .accepted(let acceptance):
            changedJobs = acceptance.changed.filter(isVisible).map(\.rawValue)
            decisions = try acceptance.decisions.filter { isVisible($0.decision.job) }.map {
                Data(try StateCoding.encode($0))
            }
        }
    }

    /// The decoded outcome; details that this release cannot read are left out.
    var outcome: CommandOutcome {
        guard refusalCode.isEmpty else {
            let cause = reason.isEmpty ? nil : try? StateCoding.decode(Reason.self, from: Array(reason))
            return .refused(Refusal(Refusal.Code(rawValue: refusalCode) ?? .conflict, refusal, reason: cause))
        }
        var acceptance = Acceptance()
        acceptance.changed = changedJobs.map { JobID(rawValue: $0) }
        acceptance.decisions = decisions.compactMap { try? StateCoding.decode(NumberedDecision.self, from: Array($0)) }
        return .accepted(acceptance)
    }
}
