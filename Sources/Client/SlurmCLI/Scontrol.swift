import JobModel

/// Parses the command line of `scontrol` and formats its output.
package struct Scontrol {
    /// The requested operation.
    package enum Action {
        /// Output that is known without contacting the cluster.
        case text([String])
        case ping
        case showJobs(SlurmSelection)
        /// An empty list selects all nodes.
        case showNodes([String])
        case showPartitions([String])
        case showReservations([String])
        case showLicences([String])
        /// The file is nil for the default name, and `-` for standard output.
        case writeScript(SlurmSelection, file: String?)
        /// A job control operation, named by Godwit's verb: `hold`, `release`, `pause`, `resume` or `update`.
        case control(String, SlurmSelection, Update)
        case requeue(SlurmSelection)
    }

    /// The new values for `scontrol update`.
    ///
    /// A nil field is left unchanged.
    package struct Update {
        /// In seconds; 0 removes the limit.
        package var timeLimit: Int?
        /// Godwit's priority, and the maximum number of concurrent array tasks.
        package var priority, maxConcurrentTasks: Int?
        /// The names of the Godwit account, queue and reservation.
        package var account, partition, reservation: String?
    }

    private static let optionTable = "all|a clusters|M= details|d oneliner|o quiet|Q"
    private static let verbs = [
        "hold": "hold", "uhold": "hold", "release": "release", "suspend": "pause", "resume": "resume",
    ]
    private static let keys = "TimeLimit, Partition, Account, ReservationName, Nice and ArrayTaskThrottle"

    /// The help text that lists the commands and options.
    package static var help: [String] {
        [
            "  show job|node|partition|reservation|licenses [NAME]", "  write batch_script JOB [FILE]", "  show config",
            "  show hostnames|hostlist|hostlistsorted [NODES]",
            "  hold|release|suspend|resume|requeue JOBS", "  update JobId=JOB KEY=VALUE..., with \(keys)", "  ping", "",
        ] + SlurmArguments.help(optionTable)
    }

    /// The operation that the command line requests.
    package let action: Action
    let clock: SlurmClock
    let isOneLiner: Bool

    /// Reads the command line.
    package init(_ words: [String], caller: SlurmCaller) throws(SlurmError) {
        let arguments = try SlurmArguments(words, table: Self.optionTable)
        try caller.requireCluster(among: arguments["clusters"])
        clock = caller.clock
        isOneLiner = arguments.has("oneliner")
        let verb = arguments.operands.first?.lowercased() ?? ""
        let rest = Array(arguments.operands.dropFirst())
        switch verb {
        case "ping": action = .ping
        case "show": action = try Self.show(rest.flatMap { $0.split(separator: "=") }.map(String.init), caller)
        case "requeue": action = .requeue(try Self.jobs(rest))
        case "write" where rest.first.map { "batch_script".hasPrefix($0.lowercased()) } == true:
            action = .writeScript(try Self.jobs(Array(rest.dropFirst().prefix(1))), file: rest.dropFirst(2).first)
        case "update": action = try Self.update(rest)
        default:
            guard let godwitVerb = Self.verbs[verb] else {
                throw SlurmError("invalid keyword: \(verb); --help lists the commands")
            }
            action = .control(godwitVerb, try Self.jobs(rest), Update())
        }
    }

    private static func jobs(_ words: [String]) throws(SlurmError) -> SlurmSelection {
        let list = words.map { $0.lowercased().trimmingPrefix("jobid=").trimmingPrefix("job=") }.joined(separator: ",")
        let selection = try SlurmSelection(jobs: list)
        guard !selection.specifiers.isEmpty else { throw SlurmError("No job identification provided") }
        return selection
    }

    private static func show(_ words: [String], _ caller: SlurmCaller) throws(SlurmError) -> Action {
        let entity = words.first?.lowercased() ?? ""
        let list = words.dropFirst().joined(separator: ",")
        let entities = [
            "jobs", "jobid", "nodes", "partitions", "configuration", "hostnames", "hostlist", "hostlistsorted",
            "reservations", "reservationname", "licenses",
        ]
        switch entities.first(where: { !entity.isEmpty && $0.hasPrefix(entity) }) {
        case "jobs", "jobid":
            var selection = try SlurmSelection(jobs: list)
            selection.endedSince = list.isEmpty ? caller.clock.callTime - Squeue.minJobAgeSeconds : 0
            return .showJobs(selection)
        case "nodes": return .showNodes(try caller.nodes(in: list))
        case "reservations", "reservationname": return .showReservations(list.commaSeparated)
        case "licenses": return .showLicences(list.commaSeparated)
        case "partitions": return .showPartitions(list.commaSeparated)
        case "configuration": return .text(configuration(caller))
        case "hostnames":
            return .text(try HostList.names(list.isEmpty ? caller.environment("SLURM_JOB_NODELIST") : list))
        case "hostlist": return .text([HostList.compress(try HostList.names(list))])
        case "hostlistsorted":
            return .text([HostList.compress(try HostList.names(list).sorted { sortKey($0) < sortKey($1) })])
        default: throw SlurmError("invalid entity: \(entity) for keyword: show; --help lists the commands")
        }
    }

    private static func update(_ words: [String]) throws(SlurmError) -> Action {
        var update = Update()
        var jobIDs = [String]()
        for word in words {
            let key = word.splitOnce(at: "=").head.lowercased()
            let value = word.splitOnce(at: "=").tail ?? ""
            func requireValid(_ number: Int?) throws(SlurmError) -> Int {
                guard let number else { throw SlurmError("Invalid value: \(word)") }
                return number
            }
            switch key {
            case "job", "jobid": jobIDs.append(value)
            case "timelimit" where value.first == "+" || value.first == "-":
                throw SlurmError("\(word): a relative time limit is not supported; give the whole limit")
            case "timelimit": update.timeLimit = try requireValid(SlurmClock.timeLimit(value))
            case "partition": update.partition = value
            case "account": update.account = value
            case "reservation", "reservationname": update.reservation = value
            case "nice": update.priority = try requireValid(SlurmJob.priority(ofNice: value))
            case "arraytaskthrottle": update.maxConcurrentTasks = try requireValid(UInt32(value).map { Int($0) })
            default: throw SlurmError("Update of this parameter is not supported: \(word); a job's \(keys) are")
            }
        }
        return .control("update", try jobs(jobIDs), update)
    }

    private static func configuration(_ caller: SlurmCaller) -> [String] {
        let settings: KeyValuePairs = [
            "ClusterName": caller.cluster, "KillWait": "30 sec", "MaxArraySize": "\(TaskIndices.countLimit)",
            "MinJobAge": "\(Squeue.minJobAgeSeconds) sec", "SLURM_VERSION": SlurmCluster.version,
        ]
        return ["Configuration data as of \(caller.clock.text(caller.clock.callTime))"]
            + settings.map { "\(cell($0.key, width: 23)) = \($0.value)" }
    }
}

extension SlurmJob {
    /// Godwit's priority for a value of `--nice`.
    package static func priority(ofNice text: String) -> Int? {
        Int32(text).map { max(SchedulingOptions.priorityRange.lowerBound, -Int($0)) }
    }
}
