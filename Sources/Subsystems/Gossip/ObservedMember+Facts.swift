import SWIM

extension ObservedMember {
    /// The facts that the node gossips about itself; nil until it has sent them.
    ///
    /// They omit the load if the node is at another site.
    var facts: NodeFactsSummary? {
        guard !member.facts.bytes.isEmpty else { return nil }
        return try? NodeFactsSummary.decode(member.facts.bytes.span)
    }
}
