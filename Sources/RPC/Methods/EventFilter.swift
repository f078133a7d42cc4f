import ClusterModel
package import ControlMessages

extension WireClusterEventsRequest {
    /// Whether an event passes the request's filters.
    package func matches(_ event: WireClusterEvent) -> Bool {
        (user.isEmpty || event.by == user)
            && (job.isEmpty || event.job == job || event.jobID == job)
            && (sinceUnixSeconds == 0 || event.timeUnixSeconds >= sinceUnixSeconds)
            && (untilUnixSeconds == 0 || event.timeUnixSeconds <= untilUnixSeconds)
            && (node.isEmpty || event.concerns(node))
    }
}

extension WireClusterEvent {
    fileprivate func concerns(_ name: String) -> Bool {
        if node == name || by == "node:\(name)" || (onWordOfAgent && agent == name) { return true }
        if hasReason { return reason.node == name }
        return LegacyMessages.nodes(in: sentence).contains(NodeID(rawValue: name))
    }
}
