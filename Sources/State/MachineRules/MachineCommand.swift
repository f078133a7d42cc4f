package import ClusterModel
import StateCore

/// Changes machine classes and the power states of their machines.
package enum MachineCommand: SubsystemCommand {
    /// Creates or changes a machine class.
    ///
    /// `draw` is 16 random hexadecimal digits. Together with `cluster`, it forms the tag that marks this cluster's
    /// machines at providers. Both are used only when the first class is created.
    case setClass(ClassSettings, cluster: ClusterID, draw: String, by: UserID, time: Timestamp)
    case removeClass(String, by: UserID, time: Timestamp)
    /// Scales a class or a machine manually; an empty `name` means all classes.
    ///
    /// `count` is the number of machines to start in a class.
    case scale(ScaleVerb, name: String, count: Int, by: UserID, time: Timestamp)
    /// Holds or releases machines of external classes for their scheduler.
    case holdMachines([NodeID], isHeld: Bool, by: UserID, time: Timestamp)
    case decideMachines(MachineDecision)
    /// Binds a new machine to a public key, so that its certificate is issued only for that key.
    case enrol(NodeID, token: String, key: String, time: Timestamp)
    /// A machine reports that its provider is reclaiming it, as with a spot instance.
    case reclaim(NodeID, time: Timestamp)
    /// Withdraws the guarantee of an admitted deadline, for example when no machine can meet it.
    case withdrawGuarantee(job: JobID, sentence: String, end: Timestamp?, time: Timestamp)
    /// Decides on a deadline that was not evaluated at submission.
    ///
    /// With a predicted `end`, the deadline is admitted and the job waits for a new machine.
    case admitDeadline(job: JobID, sentence: String, end: Timestamp?, time: Timestamp)

    /// The stored names of the commands.
    package enum CodingKeys: String, CodingKey, CaseIterable {
        case setClass, removeClass, scale, decideMachines, enrol, reclaim, admitDeadline, holdMachines
        case withdrawGuarantee = "withdrawPromise"
    }

    package var requiredVersion: Int {
        if case .holdMachines = self { return 11 }
        guard case .setClass(let settings, _, _, _, _) = self else { return 9 }
        if settings.isExternal != nil || settings.isGateway != nil { return 11 }
        return settings.timeLimit != nil || settings.owner != nil ? 10 : 9
    }

    package var time: Timestamp? {
        switch self {
        case .setClass(_, _, _, _, let time), .removeClass(_, _, let time), .scale(_, _, _, _, let time),
            .enrol(_, _, _, let time), .reclaim(_, let time), .withdrawGuarantee(_, _, _, let time),
            .admitDeadline(_, _, _, let time), .holdMachines(_, _, _, let time):
            time
        case .decideMachines(let decision): decision.time
        }
    }
}

/// A manual scaling operation.
package enum ScaleVerb: String, Sendable, Codable {
    /// Starts machines, which stay on until a `stop` or `resume` operation.
    case start
    /// Drains and stops a machine, which stays off until a `start` or `resume` operation.
    case stop
    /// Pauses autoscaling, so that the leader starts and stops no machine of the class.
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
    /// The changed measurements, failure counts and spending, by class name.
    package var histories: [String: ClassHistory] = [:]
    /// The nodes to which the job output of stopping machines was copied.
    package var keepers: [OutputCopyRecord] = []
    /// Messages for the audit log.
    package var sentences: [String] = []
    /// The reason code for each message in ``sentences``.
    ///
    /// Leaders up to release 0.4.0 send none.
    package var reasons: [Reason]?
    package var time: Timestamp

    /// Creates an empty decision.
    package init(revision: UInt64, time: Timestamp) {
        self.revision = revision
        self.time = time
    }
}
