/// The entries of a trigger's source that get no call, counted by cause and with some of their names.
package struct SkippedFiles: Sendable, Equatable {
    /// Why an entry gets no call.
    package enum Cause: String, Sendable, CaseIterable {
        case forgotten, suffixCase, name, unlistedFolder, sameVersion, existing, suffix, special, temporary

        /// Whether the function's owner probably expects a call.
        package var needsAttention: Bool { [.forgotten, .suffixCase, .name, .unlistedFolder].contains(self) }

        /// A message with the cause and the remedy, without a full stop.
        package var explanation: String {
            switch self {
            case .forgotten:
                "older than all files that the function remembers; move processed files away, and store the others again"
            case .suffixCase: "the suffix differs only in case; add that spelling to `trigger.suffix`"
            case .name: "the name is not UTF-8, is too long, or is not a relative path; rename the file"
            case .unlistedFolder: "a folder that is unreadable, too deep or another file system; move its files"
            case .sameVersion: "changed, but to a version that counts as handled; rename the file to get a call"
            case .existing: "older than the trigger, which has `existing: skip`"
            case .suffix: "another suffix"
            case .special: "a link or a special file"
            case .temporary: "a hidden or temporary name"
            }
        }
    }

    /// The entries with one cause.
    package struct Group: Sendable, Equatable {
        package let cause: Cause
        /// The number of entries, including those that are not in `names`.
        package fileprivate(set) var count = 0
        /// The first few names, which may identify patients.
        package fileprivate(set) var names: [String] = []
    }

    private static let nameLimit = 10

    private var byCause: [Cause: Group] = [:]

    package init() {}

    /// The groups by cause, beginning with those that need attention.
    package var groups: [Group] { Cause.allCases.compactMap { byCause[$0] } }

    /// Counts one entry; nil if its name is not known.
    package mutating func add(_ name: String?, because cause: Cause) {
        add(count: 1, named: name.map { [$0] } ?? [], because: cause)
    }

    /// Counts several entries.
    package mutating func add(count: Int, named names: [String], because cause: Cause) {
        var group = byCause[cause] ?? Group(cause: cause)
        group.count += count
        group.names += names.prefix(Self.nameLimit - group.names.count).map { String($0.unicodeScalars.prefix(300)) }
        byCause[cause] = group
    }

    /// How many entries cannot be inputs; those that count as handled, and temporary ones, are left out.
    package var unusableCount: Int {
        [Cause.suffixCase, .name, .unlistedFolder, .suffix, .special].reduce(0) { $0 + (byCause[$1]?.count ?? 0) }
    }
}
