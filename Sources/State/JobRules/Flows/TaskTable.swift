package import JobModel
package import StateCore

/// The few bytes that an array stores about each of its tasks.
package struct TaskStatus: Sendable, Equatable {
    /// The task's state; the raw values are the stored form.
    enum Kind: Character {
        /// The task waits, and has no record yet.
        case implicit = "u"
        case recorded = "b"
        case completed = "d"
        case exited = "e"
        case signalled = "s"
        case outOfMemory = "m"
        /// The task failed without an exit code or signal.
        case failed = "f"
        /// The task failed with the reason `resultInDoubt`.
        case inDoubt = "q"
        case cancelled = "c"
    }

    var kind = Kind.implicit
    /// The exit code or the signal.
    var code: UInt8 = 0
    /// The restart round in which the task last ran; round 0 is the array's original submission.
    var round: UInt16 = 0

    /// The task's final state; nil while it waits or runs.
    package var end: JobState? {
        switch kind {
        case .implicit, .recorded: nil
        case .completed: .completed
        case .exited, .signalled, .outOfMemory, .failed, .inDoubt: .failed
        case .cancelled: .cancelled
        }
    }

    /// Whether the task failed because its result is in doubt.
    package var isInDoubt: Bool { kind == .inDoubt }

    /// How its last container ended.
    package var exit: ContainerExit? {
        switch kind {
        case .completed, .exited: .exited(code: Int32(code))
        case .signalled, .outOfMemory: .signalled(number: Int32(code), isOutOfMemory: kind == .outOfMemory)
        case .implicit, .recorded, .failed, .inDoubt, .cancelled: nil
        }
    }

    mutating func update(from task: JobRecord) {
        switch (task.state, task.lastExit) {
        case (.completed, _): kind = .completed
        case (.cancelled, _): kind = .cancelled
        case (.failed, _) where task.result.doubts?.end != nil: kind = .inDoubt
        case (.failed, .exited(let number)):
            kind = .exited
            code = UInt8(clamping: number)
        case (.failed, .signalled(let number, let isOutOfMemory)):
            kind = isOutOfMemory ? .outOfMemory : .signalled
            code = UInt8(clamping: number)
        case (.failed, _): kind = .failed
        default: kind = .recorded
        }
    }
}

/// The status of each task of an array, by position.
package struct TaskTable: Sendable, Equatable {
    /// The entries, split into pages so that a change to the copy-on-write state copies only one page.
    private var pages: [[TaskStatus]] = []
    /// The array's job ID in each restart round, since an ended array is restarted as a new job.
    package private(set) var rounds: [JobID]
    /// How many tasks there are.
    package private(set) var count = 0
    package private(set) var counts = FlowCounts()
    /// The number of tasks that wait without a record.
    package private(set) var implicitCount = 0
    /// The position of the first implicit task, or ``count`` if there is none.
    private(set) var firstImplicit = 0

    private static let pageSize = 256
    private static let roundLimit = 1000
    /// A page that tables share, so that they are built and compared quickly.
    private static let recordedPage = [TaskStatus](repeating: TaskStatus(kind: .recorded), count: pageSize)

    init(count: Int, of array: JobID) {
        rounds = [array]
        append(TaskStatus(), times: count)
    }

    /// A table of the same size that refers to each task's own record for its state.
    var withoutProgress: TaskTable {
        var table = self
        table.pages = Array(repeating: Self.recordedPage, count: count / Self.pageSize)
        table.count = table.pages.count * Self.pageSize
        table.counts = FlowCounts()
        table.implicitCount = 0
        table.tally(TaskStatus(kind: .recorded), times: table.count)
        table.append(TaskStatus(kind: .recorded), times: count - table.count)
        return table
    }

    /// The status at a position below ``count``.
    package internal(set) subscript(position: Int) -> TaskStatus {
        get { pages[position / Self.pageSize][position % Self.pageSize] }
        set {
            guard newValue != self[position] else { return }
            tally(self[position], times: -1)
            tally(newValue, times: 1)
            pages[position / Self.pageSize][position % Self.pageSize] = newValue
            if newValue.kind == .implicit { firstImplicit = min(firstImplicit, position) }
            while firstImplicit < count, self[firstImplicit].kind != .implicit { firstImplicit += 1 }
        }
    }

    /// The run-length encoding of the table.
    package var runs: [(positions: Range<Int>, status: TaskStatus)] {
        var runs: [(positions: Range<Int>, status: TaskStatus)] = []
        var start = 0
        while start < count {
            var end = start + 1
            while end < count, self[end] == self[start] { end += 1 }
            runs.append((start..<end, self[start]))
            start = end
        }
        return runs
    }

    /// Requeues the ended tasks, or only those at `positions`, and returns their number.
    package mutating func restart(onlyFailed: Bool, positions: [Int]?, as array: JobID) throws(Refusal) -> Int {
        guard rounds.count < Self.roundLimit else {
            throw Refusal(.exhausted, "The array was restarted \(Self.roundLimit) times. Submit it again.")
        }
        let selectedPositions = (positions ?? Array(0..<count)).filter {
            self[$0].end != nil && !(onlyFailed && self[$0].end == .completed)
        }
        guard !selectedPositions.isEmpty else {
            throw Refusal(
                .conflict,
                "No such task has \(onlyFailed ? "failed" : "ended"). There is nothing to restart."
            )
        }
        for position in selectedPositions { self[position] = TaskStatus(round: UInt16(rounds.count)) }
        rounds.append(array)
        return selectedPositions.count
    }

    mutating func cancel(where isChosen: (TaskStatus) -> Bool) {
        for position in 0..<count where isChosen(self[position]) { self[position].kind = .cancelled }
    }

    private mutating func tally(_ status: TaskStatus, times: Int) {
        counts.add(times, endedAs: status.end)
        if status.kind == .implicit { implicitCount += times }
    }

    private mutating func append(_ status: TaskStatus, times: Int) {
        tally(status, times: times)
        let end = count + times
        if implicitCount == 0 { firstImplicit = end }
        while count < end {
            if count.isMultiple(of: Self.pageSize) { pages.append([]) }
            let batchCount = min(end - count, Self.pageSize - count % Self.pageSize)
            pages[pages.count - 1] += [TaskStatus](repeating: status, count: batchCount)
            count += batchCount
        }
    }
}

// The table is stored run-length encoded, as in `17d e3 82u.1`. Each item has the count (unless 1), the kind, the code
// (unless 0), and the round after a dot (unless 0).
extension TaskTable: Codable {
    private enum CodingKeys: String, CodingKey { case rounds, marks }

    package init(from decoder: any Decoder) throws {
        let container = try decoder.container(keyedBy: CodingKeys.self)
        rounds = try container.decode([JobID].self, forKey: .rounds)
        for run in try container.decode(String.self, forKey: .marks).split(separator: " ") {
            let digits = run.prefix { $0.isNumber }
            let rest = run.dropFirst(digits.count + 1).split(separator: ".", omittingEmptySubsequences: false)
            guard let kind = run.dropFirst(digits.count).first.flatMap(TaskStatus.Kind.init),
                let times = digits.isEmpty ? 1 : Int(digits), times <= TaskIndices.countLimit - count,
                let code = UInt8("0" + rest[0]), let round = rest.count > 1 ? UInt16(rest[1]) : 0, round < rounds.count
            else { throw DecodingError.dataCorruptedError(forKey: .marks, in: container, debugDescription: "\(run)") }
            append(TaskStatus(kind: kind, code: code, round: round), times: times)
        }
    }

    package func encode(to encoder: any Encoder) throws {
        var container = encoder.container(keyedBy: CodingKeys.self)
        let encodedRuns = runs.map { positions, status in
            let code = status.code > 0 ? "\(status.code)" : ""
            let round = status.round > 0 ? ".\(status.round)" : ""
            return "\(positions.count > 1 ? "\(positions.count)" : "")\(status.kind.rawValue)\(code)\(round)"
        }
        try container.encode(rounds, forKey: .rounds)
        try container.encode(encodedRuns.joined(separator: " "), forKey: .marks)
    }
}
