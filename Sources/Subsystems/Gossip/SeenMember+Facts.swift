import SWIM

extension SeenMember {
    /// The node's facts, without the load if it is at another site; nil before it has sent any.
    var facts: NodeFactsSummary? {
        guard !member.facts.bytes.isEmpty else { return nil }
        return try? NodeFactsSummary.decode(member.facts.bytes.span)
    }
}
