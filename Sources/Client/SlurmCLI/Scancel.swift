import JobModel

/// Parses the command line of `scancel` and selects the jobs to cancel or signal.
package struct Scancel {
    private static let filters = ["account", "me", "name", "nodelist", "partition", "reservation", "state", "user"]
    private static let optionTable = """
        account|A= batch|b clusters|M= ctld full|f me name|jobname|n= nodelist|w= partition|p= quiet|Q reservation|R= \
        signal|s= state|t= user|u= verbose|v
        """

    /// The help text that lists the options.
    package static var help: [String] { SlurmArguments.help(optionTable) }

    /// The jobs to cancel or signal.
    package private(set) var selection: SlurmSelection
    /// The signal to send; nil cancels the jobs.
    package private(set) var signal: Int32?
    private let arguments: SlurmArguments

    /// Reads the command line; without job numbers or `--user` it selects only the caller's jobs.
    package init(_ words: [String], caller: SlurmCaller) throws(SlurmError) {
        let arguments = try SlurmArguments(words, table: Self.optionTable)
        self.arguments = arguments
        selection = try SlurmSelection(arguments, jobs: arguments.operands, caller: caller)
        let givenFilters = Self.filters.filter(arguments.has)
        // An unset shell variable must not select everything.
        if let empty = givenFilters.first(where: {
            $0 != "me" && arguments.list($0).joined().allSatisfy(\.isWhitespace)
        }) {
            throw SlurmError("--\(empty) is empty")
        }
        if selection.specifiers.isEmpty {
            guard !givenFilters.isEmpty, arguments.operands.isEmpty else {
                throw SlurmError("No job identification provided")
            }
            if selection.users.isEmpty { selection.users = [caller.user] }
        }
        guard selection.specifiers.values.joined().allSatisfy({ $0.step == nil }) else {
            throw SlurmError("single steps cannot be named; name the job, and use --batch to signal only its script")
        }
        guard let name = arguments["signal"] else { return }
        guard let number = SignalName.number(name.uppercased()) else { throw SlurmError("Unknown job signal: \(name)") }
        // Slurm treats KILL as a cancellation.
        if number != 9 { signal = number }
    }

    /// The command to run in a job's container to signal all processes, only the script, or the tasks of `srun`.
    package func command(sending signal: Int32) -> [String] {
        if arguments.has("full") { return ["/bin/sh", "-c", "kill -\(signal) -1"] }
        // The container's init process forwards the signal to the script.
        if arguments.has("batch") { return ["/bin/sh", "-c", "kill -\(signal) 1"] }
        return ["/.godwit-init", "--signal-steps", "\(signal)"]
    }

    /// The jobs to cancel, in two batches; pending jobs come first, so that they cannot start on the freed capacity.
    package func targets(among found: [SlurmJob]) -> [[String]] {
        var batches = [[String](), []]
        var seen = Set<String>()
        let jobs = selection.select(found)
        // These filters can match only some of an array's tasks.
        let splitsArrays = ["state", "nodelist", "partition", "account", "reservation"].contains(where: arguments.has)
        for job in jobs.filter({ $0.state == .pending }) + jobs {
            let namesWholeArray = selection.specifiers["\(job.sortOrder.0)"]?.contains { $0.indices == nil } == true
            let reference =
                !splitsArrays && (selection.specifiers.isEmpty || namesWholeArray)
                ? job.jobOrArrayReference : job.reference
            if seen.insert(reference).inserted { batches[job.state == .pending ? 0 : 1].append(reference) }
        }
        return batches
    }
}
