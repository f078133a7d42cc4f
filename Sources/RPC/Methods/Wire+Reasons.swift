package import ClusterModel
package import ControlMessages
import Transport

extension WireDecision {
    /// The reason, also for a decision from a 0.4.0 agent.
    package var cause: Reason { Reason(reason) ?? LegacyMessages.reason(ofDecision: kind, sentence) }
}

extension WireJobSummary {
    /// Whether the message says no more than that the job runs.
    package var hasPlainMessage: Bool {
        (Reason(stateReason) ?? LegacyMessages.reason(ofState: message))?.code == .running
    }
}
