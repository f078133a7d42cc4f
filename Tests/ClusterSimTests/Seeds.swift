import Foundation

/// The seeds of tests that must pass with any seed; expectations about statistics use fixed ones instead.
enum Seeds {
    /// `integration/test` derives it from the commit.
    static let first = number("GODWIT_FIRST_SEED") ?? 0

    /// A test's usual number of seeds, or as many as `GODWIT_SEEDS` asks for.
    static func range(count: UInt64) -> Range<UInt64> { first..<first + (number("GODWIT_SEEDS") ?? count) }

    /// Whether the tests with fixed seeds take all of them, as in the stage `simulations`, or only the first ones.
    static var isThorough: Bool { number("GODWIT_SEEDS") != nil }

    static func number(_ variable: String) -> UInt64? {
        ProcessInfo.processInfo.environment[variable].flatMap { UInt64($0) }
    }
}
