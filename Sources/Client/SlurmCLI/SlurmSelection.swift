import JobModel

/// The user, cluster, time and environment of a Slurm command's invocation.
package struct SlurmCaller: Sendable {
    /// The user in Godwit.
    package let user: String
    /// The login name and the UID, which programs pass to `--user`.
    let aliases: [String]
    /// In the user's time zone.
    package let clock: SlurmClock
    let cluster: String
    let environment: @Sendable (String) -> String?
    /// The node for each host name of the job in which the command runs.
    package var nodeAliases: [String: String] = [:]

    package init(
        user: String,
        aliases: [String],
        cluster: String,
        clock: SlurmClock,
        environment: @escaping @Sendable (String) -> String?
    ) {
        self.user = user
        self.aliases = aliases
        self.cluster = cluster
        self.clock = clock
        self.environment = environment
    }

    func user(named name: String) -> String { aliases.contains(name) ? user : name }

    func nodes(in list: String?) throws(SlurmError) -> [String] {
        try HostList.names(list).map { nodeAliases[$0] ?? $0 }
    }

    /// Throws if `--clusters` is given and does not include the current cluster.
    package func requireCluster(among names: String?) throws(SlurmError) {
        guard let names, !names.commaSeparated.contains(where: ["all", cluster].contains) else { return }
        throw SlurmError("this is the cluster '\(cluster)'; choose another with GODWIT_CONTEXT, not with --clusters")
    }
}

/// A job ID on the command line: `12`, `12_3` or `12_[3-9]`, optionally followed by a step such as `.batch`.
struct JobSpecifier: Sendable {
    /// The Slurm job number, or a Godwit job ID.
    let job: String
    let indices: TaskIndices?
    let step: String?

    init(_ text: String) throws(SlurmError) {
        let (whole, step) = text.splitOnce(at: ".")
        let (job, tasks) = whole.splitOnce(at: "_")
        let list = tasks.flatMap { $0 == "*" ? nil : $0.filter { !"[]".contains($0) }.splitOnce(at: "%").head }
        self.job = JobNumber(job)?.description ?? job
        self.step = step
        indices = list.flatMap { try? TaskIndices(text: $0) }
        // A Godwit job ID has 12 characters. An array task or a scheduled run appends a dash and an index.
        let isID = job.splitOnce(at: "-").head.count == 12 && isDNSLabel(job)
        guard JobNumber(job) != nil || isID, (indices == nil) == (list == nil) else {
            throw SlurmError("Invalid job id \(text)")
        }
    }

    /// Splits at blanks, and at commas outside brackets.
    static func all(in text: String) throws(SlurmError) -> [JobSpecifier] {
        var isInBrackets = false
        let words = text.split { character in
            if "[]".contains(character) { isInBrackets = character == "[" }
            return character.isWhitespace || character == "," && !isInBrackets
        }
        return try words.map { word throws(SlurmError) in try JobSpecifier(String(word)) }
    }

    var jobOrArrayReference: String { JobNumber(job) == nil ? job : "#" + job }

    /// The reference to send to the cluster.
    ///
    /// The cluster can list a whole array or a single task. For a range, the client fetches the array and filters it.
    var reference: String {
        jobOrArrayReference + (indices.flatMap { $0.count == 1 ? "[\($0)]" : nil } ?? "")
    }
}

/// The filters that `squeue`, `sacct`, `scancel` and `scontrol` share.
package struct SlurmSelection: Sendable {
    /// Empty selects all users.
    package var users: [String] = []
    /// Empty selects all names.
    package var names: [String] = []
    /// The earliest end time of the ended jobs to include, or nil to include none.
    package var endedSince: Int?
    private(set) var specifiers: [String: [JobSpecifier]] = [:]
    var states: Set<SlurmJob.State>?
    private var partitions = [String]()
    private var accounts = [String]()
    private var reservations = [String]()
    private var nodes = [String]()

    /// Slurm states that filters accept, although no Godwit job ever has them.
    private static let otherStates = """
        CF CONFIGURING PR PREEMPTED BF BOOT_FAIL RS RESIZING RD RESV_DEL_HOLD RQ REQUEUED RF REQUEUE_FED RH REQUEUE_HOLD \
        RV REVOKED SI SIGNALING SE SPECIAL_EXIT SO STAGE_OUT ST STOPPED
        """.split(separator: " ")

    /// Selects the jobs of a list; all if it is empty.
    package init(jobs: String = "") throws(SlurmError) {
        specifiers = Dictionary(grouping: try JobSpecifier.all(in: jobs), by: \.job)
    }

    init(_ arguments: SlurmArguments, jobs: [String], caller: SlurmCaller) throws(SlurmError) {
        try self.init(jobs: jobs.joined(separator: ","))
        try caller.requireCluster(among: arguments["clusters"])
        users = arguments.has("me") ? [caller.user] : arguments.list("user").map(caller.user(named:))
        names = arguments.list("name")
        partitions = arguments.list("partition")
        accounts = arguments.list("account")
        reservations = arguments.list("reservation")
        nodes = try caller.nodes(in: arguments["nodelist"])
        for word in arguments.list("state").map({ $0.uppercased() }) {
            let found = SlurmJob.State.allCases.filter { ["ALL", $0.code, $0.rawValue].contains(word) }
            guard !found.isEmpty || Self.otherStates.contains(word[...]) else {
                throw SlurmError("Invalid job state specified: \(word)")
            }
            states = Set(found).union(states ?? [])
        }
    }

    /// The jobs to request from the cluster; an empty list requests all jobs.
    package var references: [String] { specifiers.values.joined().map(\.reference).sorted() }

    /// The selected jobs and task ranges, in the notation of Godwit's API.
    package var targets: [String] {
        specifiers.values.joined().map { $0.jobOrArrayReference + ($0.indices.map { "[\($0)]" } ?? "") }.sorted()
    }

    func specifiers(of job: SlurmJob) -> [JobSpecifier] {
        Set([job.id.splitOnce(at: "-").head, job.id, job.rawID, "\(job.sortOrder.0)"]).flatMap { specifiers[$0] ?? [] }
    }

    /// The matching jobs, sorted by number; a group of pending tasks is reduced to the requested indices.
    package func select(_ jobs: [SlurmJob]) -> [SlurmJob] {
        jobs.filter { job in
            let filters = [
                (users, job.user), (names, job.name), (partitions, job.partition), (accounts, job.account),
                (reservations, job.reservation),
            ]
            return filters.allSatisfy { $0.isEmpty || $0.contains($1) } && states?.contains(job.state) != false
                && (nodes.isEmpty || job.nodes.contains(where: nodes.contains))
        }.compactMap(narrowed).sorted { $0.sortOrder < $1.sortOrder }
    }

    private func narrowed(_ job: SlurmJob) -> SlurmJob? {
        let ranges = specifiers(of: job).map(\.indices)
        if specifiers.isEmpty || ranges.contains(nil) { return job }
        guard let taskIndices = job.array?.indices else { return nil }
        let positions = RangeSet(ranges.compactMap(\.self).flatMap(taskIndices.positions(of:)).map { $0..<$0 + 1 })
        let text = positions.ranges.map { taskIndices[$0].description }.joined(separator: ",")
        guard !text.isEmpty, let indices = try? TaskIndices(text: text) else { return nil }
        var part = job
        part.array?.indices = indices
        return part
    }
}
