package import JobModel
package import StateCore

// Job numbers. An array's tasks have the consecutive numbers after the array's number, so a task can be found by its
// number even before it has a record.
extension JobTable {
    /// Gives the job a number if it has none.
    ///
    /// A job from before state format 10 gets its number at its next change.
    mutating func assignNumber(to record: inout JobRecord, after old: JobRecord?) {
        guard record.number == nil, !record.role.isTask else { return }
        if let existingNumber = old?.number { return record.number = existingNumber }
        if let gang = record.gangID { return record.number = records[gang]?.number }
        record.number = lastNumber + 1
        lastNumber += 1 + (record.tasks?.count ?? 0)
    }

    /// The job or task with a number; nil when the state does not have it.
    package func job(numbered number: JobNumber) -> JobRecord? {
        let found = records.job(numberedUpTo: number.value).flatMap { records[$0]?.itselfOrTask(number) }
        return found.map { records[$0.id] ?? implicitTask($0.id) ?? $0 }
    }
}

extension JobRecord {
    /// The number under which the state and the archive index the job; nil if it is looked up through its parent.
    package var indexedNumber: Int? { role.isIndexedByNumber ? number : nil }

    /// This job or its task with the given number; nil if the number refers to neither.
    package func itselfOrTask(_ wanted: JobNumber) -> JobRecord? {
        guard let number, number <= wanted.value else { return nil }
        guard let index = wanted.index else {
            return number == wanted.value ? self : task(at: wanted.value - number - 1)
        }
        return number == wanted.value ? try? task(at: position(ofTask: index)) : nil
    }

    /// The environment variables that tell a container which job it is.
    package var identityVariables: [JobSpecification.EnvironmentVariable] {
        (flow?.variables ?? []) + (number.map { [.init(name: "GODWIT_JOB_NUMBER", value: "\($0)")] } ?? [])
            + (restartCount > 0 ? [.init(name: "GODWIT_RESTART_COUNT", value: "\(restartCount)")] : [])
    }

    /// The job number of a task's array.
    package var arrayNumber: Int? { flow?.variables?.first { $0.name == Self.arrayVariable }.flatMap { Int($0.value) } }

    /// The path of the file to which the program writes its output, with the job and array numbers filled in.
    package var logFile: String? { specification.container.logFile.map(fillingNumbers(in:)) }

    /// Replaces the placeholders for the task's index and for the job and array numbers in a path.
    package func fillingNumbers(in path: String) -> String {
        let index = flow?.variables?.last { $0.name == Self.indexVariable }.flatMap { Int($0.value) } ?? index
        let (jobNumber, array) = tasks == nil ? (number, arrayNumber) : (nil, number)
        return path.replacing("$" + Self.indexVariable, with: index?.description ?? "*")
            .replacing("$GODWIT_JOB_NUMBER", with: jobNumber?.description ?? "*")
            .replacing("$" + Self.arrayVariable, with: array?.description ?? "*")
    }

    private static let arrayVariable = "GODWIT_ARRAY_NUMBER"

    mutating func takeNumber(at position: Int, of array: JobRecord) {
        guard let first = array.number else { return }
        number = first + 1 + position
        flow?.variables?.insert(.init(name: Self.arrayVariable, value: "\(first)"), at: 0)
    }
}

extension JobNumber {
    /// The refusal when no visible job has this number.
    package var notFound: Refusal {
        Refusal(.notFound, "There is no job \(self). `godwit job list --all` shows every job.")
    }
}
