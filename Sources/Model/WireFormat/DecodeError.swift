/// An error in decoding binary data.
///
/// All of the cluster's decoders throw only this type, so that callers can count and reject bad input in one way.
@usableFromInline
package enum DecodeError: Error, Sendable, Equatable, CustomStringConvertible {
    /// `wanted` more bytes were needed at `offset`; only `available` were left.
    case truncated(offset: Int, wanted: Int, available: Int)
    /// A length field exceeds its limit.
    case tooLong(field: String, count: Int, limit: Int)
    /// A field has an undefined value.
    case invalid(field: String, value: UInt64)
    /// Text that is not UTF-8.
    case notText(field: String)
    /// Bytes were left after the last field.
    case trailing(count: Int)

    @usableFromInline package var description: String {
        switch self {
        case .truncated(let offset, let wanted, let available):
            "\(wanted) bytes were expected at offset \(offset), but \(available) are left"
        case .tooLong(let field, let count, let limit): "\(field) is \(count) bytes long, more than \(limit)"
        case .invalid(let field, let value): "\(field) has the invalid value \(value)"
        case .notText(let field): "\(field) is not UTF-8"
        case .trailing(let count): "\(count) bytes follow the last field"
        }
    }
}
