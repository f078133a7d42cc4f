package import ClusterModel
import StateCore

/// Changes machine classes and the power states of their machines.
package enum MachineCommand: SubsystemCommand {
    /// `cluster` and `draw`, 16 random hexadecimal digits, count for the first class only.
    case setClass(ClassSettings, cluster: ClusterID, draw: String, by: UserID, time: Timestamp)
    case removeClass(String, by: UserID, time: Timestamp)
    /// `name` is that of a class or a machine; empty means all classes. `count` is for starts in a class.
    case scale(ScaleVerb, name: String, count: Int, by: UserID, time: Timestamp)
    case decideMachines(MachineDecision)
    /// A new machine gets its certificate for this key and no other.
    case enrol(NodeID, token: String, key: String, time: Timestamp)
    /// A machine reports that its provider is reclaiming it, as with a spot instance.
    case reclaim(NodeID, time: Timestamp)
    /// Withdraws the guarantee of an admitted deadline, for example when no machine can meet it.
    case withdrawPromise(job: JobID, sentence: String, end: Timestamp?, time: Timestamp)
    /// Decides on a deadline that was left open at submission; with an `end` it is admitted, and waits for a machine.
    case admitDeadline(job: JobID, sentence: String, end: Timestamp?, time: Timestamp)

    /// The stored names of the commands.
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

/// A manual scaling operation.
package enum ScaleVerb: String, Sendable, Codable {
    /// Machines are started, and stay until they are stopped or resumed.
    case start
    /// A machine is drained and stopped, and stays off until it is started or resumed.
    case stop
    /// The leader starts and stops no machine of a class.
    case pause
    /// Returns to automatic scaling, and ends the backoff after a failure.
    case resume
}

/// The result of one reconcile pass of the autoscaler, which is applied atomically.
package struct MachineDecision: Sendable, Codable, Equatable {
    /// The revision of the table that the pass read.
    package var revision: UInt64
    /// The changed machine records.
    package var machines: [MachineRecord] = []
    /// The changed histories, by class name.
    package var histories: [String: ClassHistory] = [:]
    /// Where the job output of stopping machines was copied to.
    package var keepers: [OutputKeeper] = []
    /// Messages for the audit log.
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
