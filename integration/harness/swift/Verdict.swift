import Glibc
import Transport

/// A promise that was not kept, however busy the machine was.
struct Broken: Error, CustomStringConvertible {
    var description: String
    init(_ description: String) { self.description = description }
}

/// Something that did not happen in the time that it has: a broken promise, or a machine that was busy.
struct OutOfTime: Error, CustomStringConvertible {
    var description: String
    init(_ description: String) { self.description = description }
}

/// Why what is waited for is not there yet; only for what ``ScenarioRun/eventually(_:within:every:_:)`` asks.
struct NotYet: Error, CustomStringConvertible {
    var description: String
    init(_ description: String) { self.description = description }
}

/// Fails the scenario when a condition does not hold.
func expect(_ condition: Bool, _ message: @autoclosure () -> String) throws {
    if !condition { throw Broken(message()) }
}

/// Fails the scenario when something took too long: what is compared is a time.
func expectInTime(_ condition: Bool, _ message: @autoclosure () -> String) throws {
    if !condition { throw OutOfTime(message()) }
}

/// How a run of a scenario went; its number is the exit status of a process that ran one.
enum Verdict: Int32, Sendable {
    case kept = 0
    case broken = 1
    /// It ran out of time. Whether a promise was broken shows when it runs alone.
    case late = 3

    /// What an error says that ended a scenario; everything but time is a broken promise.
    init(of error: any Error) {
        switch error {
        case is OutOfTime: self = .late
        case let failure as RPCFailure where [.deadlineExceeded, .unavailable].contains(failure.code): self = .late
        case let failure as RPCFailure where Self.isMoveToSilentNode(failure.message): self = .late
        default: self = .broken
        }
    }

    /// Whether these words refuse a move because its destination is slow to answer.
    static func isMoveToSilentNode(_ text: String) -> Bool {
        text.contains("was not migrated") && text.contains("is suspect (it does not answer)")
    }

    /// Whether a script stopped because `godwit` found no agent (status 5) or timed out (7), or a wait expired.
    static func isTimeout(inScript errors: String) -> Bool {
        [": status 5, not ", ": status 7, not ", ": waited in vain for "].contains { errors.contains($0) }
    }

    /// What a process says that ran one scenario, in the words of wait(2).
    init(status: Int32) { self = status & 0x7f == 0 ? Verdict(rawValue: status >> 8 & 0xff) ?? .broken : .broken }
}

/// What became of each scenario, of which those that ran out of time have a second run.
struct Tally {
    private struct Run {
        var scenario: String
        var verdict: Verdict
        /// The file with what it said.
        var output: String
    }

    private var runs: [Run] = []

    /// Takes note of a run, the first or the second of its scenario.
    mutating func add(_ scenario: String, _ verdict: Verdict, output: String) {
        runs.append(Run(scenario: scenario, verdict: verdict, output: output))
    }

    /// The scenarios that have to be run once more, in the order in which they ran.
    var again: [String] {
        runs.filter { run in run.verdict == .late && runs.count { $0.scenario == run.scenario } == 1 }.map(\.scenario)
    }

    /// How many failed: a broken promise at once, what ran out of time when it did so twice.
    var failures: Int { last.count { $0.verdict != .kept } }

    /// A line for each scenario that passed only alone, with the files of both outputs, and one with the counts.
    var summary: String {
        let shaky = last.filter { run in run.verdict == .kept && runs.count { $0.scenario == run.scenario } == 2 }
        let lines = shaky.map { run in
            let outputs = runs.filter { $0.scenario == run.scenario }.map(\.output).joined(separator: " and ")
            return "shaky: \(run.scenario) ran out of time and passed when it ran alone; see \(outputs)\n"
        }
        return lines.joined() + "\(last.count - failures) passed, \(failures) failed\n"
    }

    /// The last run of each scenario.
    private var last: [Run] {
        runs.enumerated().filter { place, run in
            !runs.dropFirst(place + 1).contains { $0.scenario == run.scenario }
        }.map(\.element)
    }
}
