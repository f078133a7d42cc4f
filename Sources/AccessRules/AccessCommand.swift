package import ClusterModel
import StateCore

/// Changes what administrators allow.
package enum AccessCommand: CapabilityCommand {
    /// Closes gates, or opens them again; `by` is nil when a new cluster begins closed.
    case setGates([AccessGate], closed: Bool, by: UserID?, time: Timestamp)

    /// The names in the stored form.
    package enum CodingKeys: String, CodingKey, CaseIterable {
        case setGates
    }

    package var requiredVersion: Int { 8 }

    package var time: Timestamp? {
        switch self {
        case .setGates(_, _, _, let time): time
        }
    }
}
