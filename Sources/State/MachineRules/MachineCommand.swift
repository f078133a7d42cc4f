package import ClusterModel
import StateCore

/// Says which classes there are, and what becomes of their machines.
package enum MachineCommand: SubsystemCommand {
    /// `cluster` and `draw`, 16 random hexadecimal digits, count for the first class only.
    case setClass(ClassSettings, cluster: ClusterID, draw: String, by: UserID, time: Timestamp)
    case removeClass(String, by: UserID, time: Timestamp)
    /// `name` is that of a class or a machine; empty means all classes. `count` is for starts in a class.
    case scale(ScaleVerb, name: String, count: Int, by: UserID, time: Timestamp)
    case decideMachines(MachineDecision)
    /// A new machine gets its certificate for this key and no other.
    case enrol(NodeID, token: String, key: String, time: Timestamp)
    /// A machine says that its provider takes it back.
    case reclaim(NodeID, time: Timestamp)
    /// An admitted deadline is promised no longer, such as when no machine can keep it.
    case withdrawPromise(job: JobID, sentence: String, end: Timestamp?, time: Timestamp)
    /// Judges a deadline that could not be at its submission; with an `end` it is admitted, and waits for a machine.
    case admitDeadline(job: JobID, sentence: String, end: Timestamp?, time: Timestamp)

    /// The names in the stored form.
    package enum CodingKeys: String, CodingKey, CaseIterable {
        case setClass, removeClass, scale, decideMachines, enrol, reclaim, withdrawPromise, admitDeadline
    }

    package var requiredVersion: Int {
        guard case .setClass(let settings, _, _, _, _) = self else { return 9 }
        return settings.timeLimit != nil || settings.owner != nil ? 10 : 9
    }

    package var time: Timestamp? {
        switch self {
        case .setClass(_, _, _, _, let time), .removeClass(_, _, let time), .scale(_, _, _, _, let time),
            .enrol(_, _, _, let time), .reclaim(_, let time), .withdrawPromise(_, _, _, let time),
            .admitDeadline(_, _, _, let time):
            time
        case .decideMachines(let decision): decision.time
        }
    }
}

/// What administrators do by hand.
package enum ScaleVerb: String, Sendable, Codable {
    /// Machines are started, and stay until they are stopped or resumed.
    case start
    /// A machine is drained and stopped, and stays off until it is started or resumed.
    case stop
    /// The leader starts and stops no machine of a class.
    case pause
    /// Ends all of these, and the pause after a failure.
    case resume
}

/// What one look of the leader came to; it counts whole or not at all.
package struct MachineDecision: Sendable, Codable, Equatable {
    /// Of the table that was looked at.
    package var revision: UInt64
    /// They replace the records of their names.
    package var machines: [MachineRecord] = []
    /// By class.
    package var histories: [String: ClassHistory] = [:]
    /// Of machines that go.
    package var keepers: [OutputKeeper] = []
    /// For the audit.
    package var sentences: [String] = []
    /// One for each sentence; leaders up to 0.4.0 send none.
    package var reasons: [Reason]?
    package var time: Timestamp

    /// Changes nothing yet.
    package init(revision: UInt64, time: Timestamp) {
        self.revision = revision
        self.time = time
    }
}
