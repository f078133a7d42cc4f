import ClusterModel
package import StateCore

/// Something that earlier releases allowed, and that an upgraded cluster allows until an administrator closes it.
package enum AccessGate: String, Sendable, Codable, CaseIterable {
    /// A user's act that reaches the leader without a signature, on the word of the agent that passed it on.
    case unsignedActs
    /// Any path of a node, for any job.
    case paths
}

/// What administrators allow.
package struct AccessPolicy: Sendable, Codable, Equatable {
    /// In the order of their declaration.
    package private(set) var closedGates: [AccessGate] = []

    /// Allows what earlier releases allowed.
    package init() {}

    /// Whether what a gate stands for is refused.
    package func isClosed(_ gate: AccessGate) -> Bool { closedGates.contains(gate) }

    /// Carries a command out, or refuses it and changes nothing.
    package mutating func apply(_ command: AccessCommand, audit: inout AuditLog) throws(Refusal) -> Acceptance {
        switch command {
        case .setGates(let gates, let closed, let user, let time):
            for gate in gates where isClosed(gate) != closed {
                audit.add("Gate \(gate) is \(closed ? "closed" : "open").", by: user?.rawValue ?? "leader", at: time)
            }
            closedGates = AccessGate.allCases.filter { gates.contains($0) ? closed : isClosed($0) }
        }
        return Acceptance()
    }
}
