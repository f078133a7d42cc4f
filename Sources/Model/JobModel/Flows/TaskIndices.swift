/// The task indices of an array in ascending order, in Slurm's syntax: `0-99`, `1,5,10-50:10`.
package struct TaskIndices: Sendable, Codable, Equatable, CustomStringConvertible {
    private struct Run: Sendable, Codable, Equatable {
        var first: Int
        var count: Int
        var step: Int
        var last: Int { first + (count - 1) * step }
    }

    private var runs: [Run] = []

    /// The maximum number of tasks in one array.
    package static let countLimit = 100_000
    private static let runLimit = 1000

    /// The indices from 0 to `count - 1`.
    package init(count: Int) { runs = [Run(first: 0, count: count, step: 1)] }

    /// A single index.
    package init(index: Int) { runs = [Run(first: index, count: 1, step: 1)] }

    /// Reads a list of indices and ranges.
    package init(text: String) throws(QuantityTextError) {
        for part in text.split(separator: ",", omittingEmptySubsequences: false) {
            let rangeAndStep = part.split(separator: ":", omittingEmptySubsequences: false)
            let bounds = rangeAndStep[0].split(separator: "-", omittingEmptySubsequences: false)
            let numbers = (bounds + rangeAndStep.dropFirst()).compactMap {
                UInt32($0.split(separator: " ").joined(separator: " ")).map(Int.init)
            }
            guard bounds.count <= 2, rangeAndStep.count <= bounds.count,
                numbers.count == bounds.count + rangeAndStep.count - 1,
                numbers[0] <= numbers[bounds.count - 1], numbers.count < 3 || numbers[2] > 0
            else {
                throw QuantityTextError("'\(part)' is not an index or an ascending range; write 7, 1-100 or 0-90:10")
            }
            // Refuse a thousands separator: "10,000" would be read as tasks 10 and 0.
            if !runs.isEmpty, part.count == 3, part.first == "0", bounds.count == 1 {
                throw QuantityTextError("a comma separates indices; write numbers without it and without leading 0")
            }
            let step = numbers.count == 3 ? numbers[2] : 1
            let count = (numbers[bounds.count - 1] - numbers[0]) / step + 1
            runs.append(Run(first: numbers[0], count: count, step: count == 1 ? 1 : step))
        }
        runs.sort { $0.first < $1.first }
        for (run, next) in zip(runs, runs.dropFirst()) where next.first <= run.last {
            throw QuantityTextError("the ranges overlap at \(next.first); let each begin after the one before")
        }
        guard count <= Self.countLimit, runs.count <= Self.runLimit else {
            throw QuantityTextError(
                "an array has at most \(Self.countLimit) tasks in \(Self.runLimit) ranges, not \(count) in "
                    + "\(runs.count); split it"
            )
        }
    }

    /// The number of indices.
    package var count: Int { runs.reduce(0) { $0 + $1.count } }

    /// The task index at a zero-based position in this list; the position must be below ``count``.
    package subscript(position: Int) -> Int {
        var rest = position
        for run in runs {
            if rest < run.count { return run.first + rest * run.step }
            rest -= run.count
        }
        preconditionFailure("\(self) has no position \(position)")
    }

    /// The task indices in a range of positions in this list.
    package subscript(positions: Range<Int>) -> TaskIndices {
        var result = self
        var precedingCount = 0
        result.runs = runs.compactMap { run in
            defer { precedingCount += run.count }
            let part = positions.clamped(to: precedingCount..<(precedingCount + run.count))
            let first = run.first + (part.lowerBound - precedingCount) * run.step
            return part.isEmpty ? nil : Run(first: first, count: part.count, step: run.step)
        }
        return result
    }

    /// The zero-based position of a task index in this list, or nil if the list does not contain it.
    package func position(of index: Int) -> Int? {
        var precedingCount = 0
        for run in runs where run.first <= index {
            let (steps, rest) = (index - run.first).quotientAndRemainder(dividingBy: run.step)
            if index <= run.last { return rest == 0 ? precedingCount + steps : nil }
            precedingCount += run.count
        }
        return nil
    }

    /// The positions of the indices that are also in `others`, in ascending order.
    package func positions(of others: TaskIndices) -> [Int] {
        var found = [Int]()
        var run = 0
        var precedingCount = 0
        for index in others.runs.lazy.flatMap({ stride(from: $0.first, through: $0.last, by: $0.step) }) {
            while run < runs.count, runs[run].last < index {
                precedingCount += runs[run].count
                run += 1
            }
            guard run < runs.count else { break }
            let (steps, rest) = (index - runs[run].first).quotientAndRemainder(dividingBy: runs[run].step)
            if steps >= 0, rest == 0 { found.append(precedingCount + steps) }
        }
        return found
    }

    package var description: String {
        runs.map { $0.count == 1 ? "\($0.first)" : "\($0.first)-\($0.last)\($0.step == 1 ? "" : ":\($0.step)")" }
            .joined(separator: ",")
    }
}
