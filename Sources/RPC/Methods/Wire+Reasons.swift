package import ClusterModel
package import ControlMessages
import Transport

extension WireDecision {
    /// The decision's structured reason, which is parsed from its text if it was stored without one.
    package var cause: Reason { Reason(reason) ?? LegacyMessages.reason(ofDecision: kind, sentence) }
}

extension WireJobSummary {
    /// Whether the job's status message only says that the job is running.
    package var hasPlainMessage: Bool {
        (Reason(stateReason) ?? LegacyMessages.reason(ofState: message))?.code == .running
    }
}
