/// The files that a function's trigger skipped, with a count and a few names for each cause.
package struct SkippedFiles: Sendable, Equatable {
    /// The reason why an entry was skipped.
    package enum Cause: String, Sendable, CaseIterable {
        case oversized, forgotten, suffixCase, name, unlistedFolder, sameVersion, existing, suffix, special, temporary

        /// Whether the function's owner probably expected the skipped entry to start a call.
        package var needsAttention: Bool {
            [.oversized, .forgotten, .suffixCase, .name, .unlistedFolder].contains(self)
        }

        /// A message with the cause and the remedy, without a full stop.
        package var explanation: String {
            switch self {
            case .oversized:
                "larger than \(QueueLocation.bodyLimit >> 10) KiB, and left in the queue; pause the function to remove "
                    + "such messages, and send the data's address instead"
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

    /// Counts one entry.
    ///
    /// Pass nil if its name is unknown.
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

    /// The number of entries that cannot be used as input, excluding temporary files and those treated as already
    /// processed.
    package var unusableCount: Int {
        [Cause.oversized, .suffixCase, .name, .unlistedFolder, .suffix, .special]
            .reduce(0) { $0 + (byCause[$1]?.count ?? 0) }
    }
}
