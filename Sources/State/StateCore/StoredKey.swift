/// A key of the stored form that is known only at run time.
package struct StoredKey: CodingKey {
    package let stringValue: String
    /// Always nil, because the stored form has only names.
    package var intValue: Int? { nil }

    package init(stringValue: String) { self.stringValue = stringValue }

    /// Always fails.
    package init?(intValue: Int) { nil }
}

extension CodingUserInfoKey {
    /// Under this key, a decoder has the `StateExtension` of the features.
    package static let stateExtension = named("stateExtension")
    /// Under this key, a decoder has the features' types of `JobAttachment`.
    package static let jobAttachments = named("jobAttachments")

    private static func named(_ name: String) -> Self {
        guard let key = Self(rawValue: name) else { preconditionFailure("every string is a valid key") }
        return key
    }
}
