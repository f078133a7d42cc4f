import ClusterModel

/// Jobs as somebody once submitted them, from a table with commas: one job a line, or one block of jobs.
package struct JobTrace: Sendable {
    /// One of them; times are seconds.
    package struct Job: Sendable {
        /// Unique in its trace.
        package var name: String
        /// From the beginning; nil for a job of a block.
        package var submitted: Double?
        /// Of the first job of a block: it comes so long after all before it are done.
        package var pause: Double?
        /// Of the nodes that it needs, or `any`.
        package var nodeClass = "any"
        /// Nil for a whole node.
        package var cpus: Double?
        /// Of memory; 0 when the trace does not say.
        package var megabytes = 0.0
        /// How long it runs.
        package var length: Double
    }

    /// What is wrong with a table, and where.
    package struct Problem: Error, CustomStringConvertible {
        package var description: String
    }

    /// The first line of a table of jobs.
    package static let jobColumns = "job,submit_s,class,cpus,memory_mb,run_s_at_full_cpus"
    /// The first line of a table of blocks.
    package static let blockColumns = "block,jobs,delay_after_block_s,run_s_min,run_s_max,first_job_on_a_node_extra_s"

    package private(set) var jobs: [Job] = []

    /// The seed draws the lengths of the jobs of blocks.
    package init(text: String, nodeCount: Int, seed: UInt64) throws(Problem) {
        let lines = text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline)
        guard lines[0] == Self.jobColumns || lines[0] == Self.blockColumns else {
            throw Problem(description: "line 1 must be '\(Self.jobColumns)' or '\(Self.blockColumns)'.")
        }
        var (random, pause) = (SeededGenerator(seed: seed), 0.0)
        for (place, line) in zip(2..., lines.dropFirst()) where !line.isEmpty {
            let cells = line.split(separator: ",", omittingEmptySubsequences: false).map(String.init)
            func number(_ column: Int, limit: Double = 1e7) throws(Problem) -> Double {
                if column < cells.count, let value = Double(cells[column]), value >= 0, value <= limit { return value }
                throw Problem(
                    description: "line \(place), column \(column + 1) must be a number from 0 to \(Int(limit))."
                )
            }
            let last = try number(5)
            if lines[0] == Self.jobColumns {
                jobs.append(
                    try Job(
                        name: cells[0],
                        submitted: number(1),
                        nodeClass: cells[2],
                        cpus: number(3, limit: 4096),
                        megabytes: number(4),
                        length: last
                    )
                )
                continue
            }
            for index in 0..<Int(try number(1, limit: Double(200_000 - jobs.count))) {
                let drawn = try number(3) + (number(4) - number(3)) * Double(random.next() % 1001) / 1000
                let length = drawn + (jobs.count < nodeCount ? last : 0)
                jobs.append(Job(name: "block\(cells[0])-\(index + 1)", pause: index == 0 ? pause : nil, length: length))
            }
            pause = try number(2)
        }
    }
}
