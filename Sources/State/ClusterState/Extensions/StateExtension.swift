/// What features add to the replicated state.
///
/// All full replicas of a cluster must have the same. A decoder knows the features' types only from ``userInfo``.
package struct StateExtension: Sendable {
    /// Adds nothing.
    package static let none = Self()

    let commands: [any FeatureCommand.Type]
    let tables: [any FeatureTable.Type]
    let attachments: [any JobAttachment.Type]

    package init(
        commands: [any FeatureCommand.Type] = [],
        tables: [any FeatureTable.Type] = [],
        attachments: [any JobAttachment.Type] = []
    ) {
        self.commands = commands
        self.tables = tables
        self.attachments = attachments
    }

    /// The extensions of several features, whose rules run in this order.
    package init(combining parts: [StateExtension]) {
        commands = parts.flatMap(\.commands)
        tables = parts.flatMap(\.tables)
        attachments = parts.flatMap(\.attachments)
    }

    /// The `userInfo` for a decoder of commands, states and snapshots.
    package var userInfo: [CodingUserInfoKey: any Sendable] { [.stateExtension: self, .jobAttachments: attachments] }
}

extension Decoder {
    var features: StateExtension { userInfo[.stateExtension] as? StateExtension ?? .none }
}
