/// A client's operation with its times and its result, and the sequential model that it is checked against.
protocol RecordedOperation {
    associatedtype State: Hashable

    /// The state before the first operation.
    static var initial: State { get }
    var start: Int64 { get }
    /// When the result arrived, or nil if it is unknown whether the operation has taken or will take effect.
    var end: Int64? { get }
    /// Whether the operation can be ignored, because it changes nothing and returned no result.
    var isIgnorable: Bool { get }

    /// The possible states after the operation; empty if its result contradicts `state`.
    func successors(of state: State) -> [State]
}

/// Checks linearizability by searching for a sequential order that respects real time and explains every result.
///
/// This is the algorithm of Wing and Gong ("Testing and verifying concurrent objects", 1993), with the memoisation of
/// Lowe ("Testing for linearizability", 2017).
struct LinearizabilityChecker<Operation: RecordedOperation> {
    /// The result of the search.
    enum Verdict: Sendable, Equatable {
        case linearizable
        case notLinearizable
        /// The search reached its limit.
        case unknown
    }

    private struct SearchState: Hashable {
        let done: [UInt64]
        let state: Operation.State
    }

    private let operations: [Operation]
    private let searchLimit: Int
    private var visited: Set<SearchState> = []
    private var done: [UInt64]
    private var linearizedCount = 0
    /// The number of operations that returned a result, all of which the search must place.
    private let answeredCount: Int
    private var hasReachedLimit = false

    private init(_ operations: [Operation], searchLimit: Int) {
        self.operations = operations.filter { !$0.isIgnorable }.sorted { $0.start < $1.start }
        self.searchLimit = searchLimit
        done = [UInt64](repeating: 0, count: (self.operations.count + 63) / 64)
        answeredCount = self.operations.count { $0.end != nil }
    }

    /// Checks the operations on one object, given in any order, visiting at most `searchLimit` search states.
    static func verdict(_ operations: [Operation], searchLimit: Int = 200_000) -> Verdict {
        var checker = LinearizabilityChecker(operations, searchLimit: searchLimit)
        if checker.search(from: 0, Operation.initial) { return .linearizable }
        return checker.hasReachedLimit ? .unknown : .notLinearizable
    }

    private func isDone(_ number: Int) -> Bool { done[number / 64] & (1 << UInt64(number % 64)) != 0 }

    /// Searches for a valid order of the remaining operations; all operations before `first` are already linearized.
    private mutating func search(from first: Int, _ state: Operation.State) -> Bool {
        if linearizedCount == answeredCount { return true }
        guard visited.count < searchLimit else {
            hasReachedLimit = true
            return false
        }
        guard visited.insert(SearchState(done: done, state: state)).inserted else { return false }
        var number = first
        var firstEnd = Int64.max
        // An operation cannot precede one that ended before it began. The operations are sorted by start.
        while number < operations.count, operations[number].start <= firstEnd {
            if !isDone(number), let end = operations[number].end { firstEnd = min(firstEnd, end) }
            number += 1
        }
        let candidates = number
        var next = first
        while next < candidates, isDone(next) { next += 1 }
        for number in next..<candidates where !isDone(number) && operations[number].start <= firstEnd {
            let increment = operations[number].end == nil ? 0 : 1
            done[number / 64] |= 1 << UInt64(number % 64)
            linearizedCount += increment
            for after in operations[number].successors(of: state) where search(from: next, after) { return true }
            done[number / 64] &= ~(1 << UInt64(number % 64))
            linearizedCount -= increment
            if hasReachedLimit { return false }
        }
        return false
    }
}

/// A client's operation on one job, and its result.
///
/// The job is modelled as a register: a submission creates it, a resize writes it, and a read returns its value. The
/// cluster may end it at any time.
struct RegisterOperation: RecordedOperation, Sendable, Equatable {
    enum Kind: Sendable, Equatable {
        case submit
        case write(Int)
        /// Requests cancellation.
        ///
        /// The job may still be live after the request is accepted.
        case cancel
        case read
    }

    enum Result: Sendable, Equatable {
        case done
        /// There is no such job.
        case absent
        /// The job has ended.
        case ended
        /// The job is live and has this value, which is 0 before any write.
        case value(Int)
    }

    enum State: Hashable, Sendable {
        case absent
        case live(Int)
        case ended
    }

    static var initial: State { .absent }

    var kind: Kind
    var start: Int64
    var end: Int64?
    var result: Result?

    var isIgnorable: Bool { result == nil && (kind == .read || kind == .cancel) }

    /// A job may end at any time before the operation, so a live state also explains an `ended` result.
    func successors(of state: State) -> [State] {
        switch (kind, result) {
        case (.submit, .done?), (.submit, nil): return [state == .absent ? .live(0) : state]
        case (.submit, _?): return []
        case (.write(let value), .done?):
            if case .live = state { return [.live(value)] }
            return []
        case (.write(let value), nil):
            if case .live = state { return [.live(value)] }
            return [state]
        case (.cancel, .done?):
            if case .live = state { return [state] }
            return []
        case (.read, .value(let value)?): return state == .live(value) ? [state] : []
        case (_, .absent?): return state == .absent ? [state] : []
        case (_, .ended?): return state != .absent ? [.ended] : []
        default: return [state]
        }
    }
}
