package import FeatureCore
import SubsystemCore

extension Feature {
    /// Lets the leader list the sources that this node can reach.
    package static func triggers(_ lister: TriggerLister) -> Feature {
        var feature = Feature()
        feature.assemble = { $0.subsystems.append(.triggers(lister)) }
        return feature
    }
}

extension TriggerLister {
    package convenience init(_ agent: FeatureContext) {
        self.init(
            node: agent.node.node,
            replica: agent.replica,
            link: agent.link,
            secrets: agent.secrets,
            nodeFiles: agent.nodeFiles
        )
    }
}
