import ControlMessages
public import FoundationEssentials

/// A line that a job wrote.
public struct JobOutputLine: Sendable, Hashable {
    /// When it was written.
    public let time: Date
    /// The content, without the line ending.
    public let bytes: [UInt8]
    /// Whether it went to standard error and not to standard output.
    public let isStandardError: Bool
    /// Whether the next line of the same output continues this one, which was too long for one piece.
    public let isPartial: Bool
    /// The number of the member that wrote it, in the merged output of a multi-node job.
    public let member: Int?

    /// The content decoded as UTF-8, with U+FFFD in place of invalid bytes.
    public var text: String { String(decoding: bytes, as: UTF8.self) }

    init(_ wire: WireLogLine) {
        time = Date(timeIntervalSince1970: wire.timeUnixSeconds)
        member = wire.hasMember ? Int(wire.member) : nil
        bytes = Array(wire.text)
        isStandardError = wire.isStderr
        isPartial = wire.isPartial
    }
}
