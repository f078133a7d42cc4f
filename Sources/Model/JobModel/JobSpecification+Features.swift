extension JobSpecification {
    /// Whether it runs without a seccomp filter, so that it can be checkpointed and restored without root.
    package var isPortable: Bool { givenContainer?.isPortable == true }

    /// Whether it runs only on the nodes of one user, where that user's jobs are not isolated.
    var asksForOwnedNode: Bool { constraints.labels.contains { $0.key == NodeOwner.labelKey } }

    /// What a node needs to checkpoint or restore it.
    package var checkpointFeature: NodeFeature { isPortable ? .portableCheckpoints : .checkpoints }

    /// The first of a node's missing features that keeps the job from starting there.
    package func feature(among missing: [NodeFeature]) -> NodeFeature? { missing.first(where: needs) }

    /// Whether it cannot start on a node that lacks a feature.
    package func needs(_ feature: NodeFeature) -> Bool {
        guard execution.usesClusterResources else { return false }
        return switch feature {
        case .containers: true
        case .cgroups: false
        // On the node's own root file system, `user` names the submitter, who also runs such a node's agent.
        case .userIDs: !runsOnNodeFiles && !isPortable && !["0", "root"].contains(user?.prefix { $0 != ":" } ?? "0")
        case .isolation: isIsolated && !asksForOwnedNode
        case .checkpoints: !isPortable && checkpoint.interval != nil
        case .portableCheckpoints: isPortable
        }
    }
}
