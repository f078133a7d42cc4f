import JobModel
import QoS

/// Iterative applications with measured iteration times and deadlines, all submitted at once.
package struct IterativeTrace: Sendable, Equatable {
    /// One application of the trace.
    package struct Application: Sendable, Equatable {
        /// A unique name, which identifies the application in results.
        package var name: String
        /// The number of sequential iterations, from 1 to a million.
        package var iterations: Int
        /// Measured seconds of one iteration on one vCPU, without the start overhead.
        package var secondsOnOneVCPU: Double
        /// The measured seconds of one iteration on two vCPUs, from 50 to 100 % of the time on one.
        package var secondsOnTwoVCPUs: Double
        /// The declared seconds per iteration.
        package var declaredSeconds: Double
        /// The deadline, in seconds after submission.
        package var deadline: Double
        /// The published lateness in seconds, which is negative for an early finish; nil if none was published.
        package var publishedLateness: Double?

        /// The parallel part of an iteration in the model `t(c) = serial + parallel / c`, fitted to the two
        /// measurements.
        package var parallelSeconds: Double { 2 * (secondsOnOneVCPU - secondsOnTwoVCPUs) }
        /// The serial part of an iteration, in seconds, which more vCPUs do not shorten.
        package var serialSeconds: Double { secondsOnOneVCPU - parallelSeconds }
    }

    package var applications: [Application]

    /// A parse error in a trace, with its location.
    package struct Problem: Error, Equatable, CustomStringConvertible {
        /// The line number, from 1.
        package var line: Int
        /// One line without a full stop.
        package var message: String
        package var description: String { "line \(line): \(message)" }
    }

    static let columns = [
        "app", "iterations", "iteration_s_at_1_vcpu", "iteration_s_at_2_vcpus", "declared_iteration_s", "deadline_s",
    ]

    /// Reads a comma-separated trace: a header with the columns of `godwit-sim trace --help`, then one application a
    /// line.
    ///
    /// Columns may appear in any order. Extra columns are ignored, except `paper_end_minus_deadline_s`, which is kept
    /// for comparison.
    package init(text: String) throws(Problem) {
        let lines = text.split(omittingEmptySubsequences: false) { $0.isNewline }.map { line in
            line.split(separator: ",", omittingEmptySubsequences: false).map(Self.trimmed)
        }
        guard let header = lines.first, header != [""] else {
            throw Problem(line: 1, message: "the trace is empty; its first line names the columns")
        }
        for column in Self.columns where !header.contains(column) {
            throw Problem(
                line: 1,
                message: "the column \(column) is missing; a trace has \(Self.columns.joined(separator: ", "))"
            )
        }
        applications = []
        for (index, fields) in lines.enumerated().dropFirst() where fields != [""] {
            applications.append(try Self.application(fields, header: header, line: index + 1))
        }
        guard !applications.isEmpty else { throw Problem(line: 2, message: "the trace has no applications") }
    }

    private static func trimmed(_ field: Substring) -> String {
        var field = field
        while let first = field.first, first == " " || first == "\t" { field.removeFirst() }
        while let last = field.last, last == " " || last == "\t" { field.removeLast() }
        return String(field)
    }

    private static func application(
        _ fields: [String],
        header: [String],
        line: Int
    ) throws(Problem) -> Application {
        guard fields.count == header.count else {
            throw Problem(line: line, message: "has \(fields.count) fields, the header has \(header.count)")
        }
        func text(_ column: String) -> String? { header.firstIndex(of: column).map { fields[$0] } }
        func number(_ column: String, atLeast least: Double) throws(Problem) -> Double {
            let field = text(column) ?? ""
            guard let value = Double(field), value.isFinite, value >= least else {
                throw Problem(
                    line: line,
                    message: "\(column) is \"\(field)\"; write a number of at least \(least.text(decimals: 3))"
                )
            }
            return value
        }
        let application = Application(
            name: text("app") ?? "",
            iterations: Int(min(1e6, try number("iterations", atLeast: 1))),
            secondsOnOneVCPU: try number("iteration_s_at_1_vcpu", atLeast: 0.001),
            secondsOnTwoVCPUs: try number("iteration_s_at_2_vcpus", atLeast: 0.001),
            declaredSeconds: try number("declared_iteration_s", atLeast: 0.001),
            deadline: try number("deadline_s", atLeast: 1),
            publishedLateness: text("paper_end_minus_deadline_s").flatMap { Double($0) }
        )
        guard application.parallelSeconds >= 0, application.serialSeconds >= 0 else {
            throw Problem(
                line: line,
                message: "an iteration cannot get slower with a second vCPU, nor more than twice as fast;"
                    + " check iteration_s_at_1_vcpu and iteration_s_at_2_vcpus"
            )
        }
        return application
    }

    /// The six published LINPACK applications: five nodes of two vCPUs, 45 s of overhead for each start.
    ///
    /// From López-Huguet et al., J. Parallel Distrib. Comput. 133 (2019). The deadlines were not published, so they are
    /// set to `iterations * (declared + 45 s)`, which lies between the predicted run times on one and on two vCPUs.
    package static let linpack = IterativeTrace(applications: [
        .init(
            name: "app1",
            iterations: 4,
            secondsOnOneVCPU: 480.4,
            secondsOnTwoVCPUs: 362.2,
            declaredSeconds: 400,
            deadline: 1780,
            publishedLateness: -328
        ),
        .init(
            name: "app2",
            iterations: 4,
            secondsOnOneVCPU: 480.4,
            secondsOnTwoVCPUs: 362.2,
            declaredSeconds: 400,
            deadline: 1780,
            publishedLateness: -340
        ),
        .init(
            name: "app3",
            iterations: 13,
            secondsOnOneVCPU: 162.75,
            secondsOnTwoVCPUs: 113.2,
            declaredSeconds: 130,
            deadline: 2275,
            publishedLateness: 36
        ),
        .init(
            name: "app4",
            iterations: 11,
            secondsOnOneVCPU: 162.75,
            secondsOnTwoVCPUs: 113.2,
            declaredSeconds: 130,
            deadline: 1925,
            publishedLateness: -105
        ),
        .init(
            name: "app5",
            iterations: 12,
            secondsOnOneVCPU: 162.75,
            secondsOnTwoVCPUs: 113.2,
            declaredSeconds: 130,
            deadline: 2100,
            publishedLateness: 133
        ),
        .init(
            name: "app6",
            iterations: 14,
            secondsOnOneVCPU: 92.36,
            secondsOnTwoVCPUs: 66.32,
            declaredSeconds: 80,
            deadline: 1750,
            publishedLateness: -290
        ),
    ])

    private init(applications: [Application]) { self.applications = applications }
}
