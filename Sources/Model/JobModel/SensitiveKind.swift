/// The kinds of a job's fields that are encrypted together with its environment.
package enum SensitiveKind: String, Sendable, Codable, CaseIterable {
    /// The text of an inline file, or the query of an input's URL.
    case inputs
    /// The query of an output's URL.
    case stagedOutputs
    case buildArguments
    case stepVariables
    /// The environments of init containers and sidecars.
    case containerVariables
    /// The webhook's URL after its host.
    case webhook
    /// The keys that are declared private.
    case extraKeys
    case callInputNames
    case callMessages

    /// The kinds and their order in a ciphertext that does not name them; this list never changes.
    package static let unnamed: [SensitiveKind] = [
        .inputs, .stagedOutputs, .buildArguments, .stepVariables, .containerVariables, .webhook, .extraKeys,
        .callInputNames, .callMessages,
    ]
}

/// A number of encrypted fields of one kind, which follow each other in a ciphertext.
package struct SensitiveGroup: Sendable, Codable, Equatable {
    package let kind: SensitiveKind
    /// How many fields there are; at least 1.
    package let count: Int
}
