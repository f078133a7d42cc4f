import JobModel

// Imports the job history of a real cluster.
extension JobTrace {
    /// The maximum number of arrays to list and of jobs to look up, because each query spawns a `godwit` process.
    package static let queryLimit = 1000

    /// Takes the jobs that were submitted in the last `seconds` before `now`, and have ended.
    package init(
        of cluster: some ClusterSource,
        last seconds: Double,
        before now: Double,
        queryLimit: Int = queryLimit
    ) throws {
        jobs = []
        let listed = try withTasks(of: cluster, since: now - seconds, limit: queryLimit)
        let finishedJobs = listed.filter { $0.runDuration != nil }
        let requests = try ResourceRequests(of: finishedJobs, in: cluster, limit: queryLimit)
        let nodes = try cluster.nodes()
        let nodeVCPUs = Dictionary(nodes.map { ($0.name, $0.capacityVcpus) }) { first, _ in first }
        var copiedCount = 0
        var estimatedCount = 0
        for entry in finishedJobs {
            let submitted = entry.submittedUnixSeconds
            let length = entry.runDuration ?? 0
            guard (0...1e10).contains(submitted), length <= 3.2e8 else {
                throw TableProblem("job \(entry.name) has impossible times; see `godwit job show \(entry.id)`.")
            }
            let ownRequest = requests.byOrigin[entry.submissionID]
            let request = ownRequest ?? requests.byFamily[entry.family]
            if request == nil { estimatedCount += 1 } else if ownRequest == nil { copiedCount += 1 }
            let cpus = request.map { $0.resources?.cpus?.value ?? 1 } ?? (entry.consumedCpuSeconds ?? 0) / length
            // Cap the vCPUs at those of the job's node. Its run time already reflects that cap, which the replay would
            // otherwise apply again.
            let vcpuLimit = min(entry.node.flatMap { nodeVCPUs[$0] ?? nil } ?? .infinity, 4096)
            var job = Job(
                name: entry.name,
                submitted: submitted,
                cpus: max(0.01, min(cpus, vcpuLimit)),
                runSeconds: length
            )
            job.megabytes = (request?.resources?.memory?.value ?? 0) / 0x1p20
            job.gpus = Int(min(request?.resources?.gpus?.value ?? 0, 1024))
            job.gpuMegabytes = (request?.resources?.gpus?.share ?? 0) / 0x1p20
            job.nodes = max(1, Int(entry.memberCount ?? 1))
            if request != nil { job.cpus? *= Double(job.nodes) }
            job.megabytes = job.megabytes * Double(job.nodes)
            job.gpus = job.gpus * job.nodes
            job.declaredSeconds = entry.longestRunSeconds
            job.deadline = entry.deadlineUnixSeconds.map { $0 - submitted }
            job.account = entry.account ?? entry.user ?? ""
            job.isScheduled = request?.schedule != nil
            try add(job, at: "job \(entry.name)")
        }
        guard let first = finishedJobs.map(\.submittedUnixSeconds).min() else {
            throw TableProblem(
                "No job of the last \(Duration.seconds(seconds).text) has run and ended; give a longer --since, "
                    + "or look at `godwit job list --all`."
            )
        }
        note("Jobs that never ran are left out", listed.count { $0.endedUnixSeconds != nil && $0.runDuration == nil })
        note("Jobs whose resources were copied from a job with the same name and user", copiedCount)
        note("Jobs whose vCPUs were estimated from their usage, with no memory or GPU", estimatedCount)
        if now - first < 0.9 * seconds {
            notes.append(
                "The oldest job came \(Duration.seconds(max(1, now - first).rounded()).text) ago; "
                    + "limits.endedRetention and limits.archivedJobs say how many a cluster remembers."
            )
        }
        normalize()
    }

    /// All runnable jobs since a given time, including the ended tasks that the general job list omits.
    private mutating func withTasks(
        of cluster: some ClusterSource,
        since: Double,
        limit: Int
    ) throws -> [CLIOutput.Job] {
        let reply: CLIOutput.Jobs = try cluster.query("job", "list", "--all")
        var all = (reply.jobs ?? []).filter { $0.submittedUnixSeconds >= since }
        var known = Set(all.map(\.id))
        var endedChildren = [String: Int]()
        func count(_ job: CLIOutput.Job) {
            if let parent = job.parentId, job.endedUnixSeconds != nil { endedChildren[parent, default: 0] += 1 }
        }
        func missing(_ parent: CLIOutput.Job) -> Int {
            max(
                0,
                Int(parent.counts?.done ?? 0) + Int(parent.counts?.failed ?? 0) - endedChildren[parent.id, default: 0]
            )
        }
        all.forEach(count)
        let parents = all.filter { $0.counts != nil }
        let arrays = parents.filter { missing($0) > 0 }.sorted { missing($0) > missing($1) }
        for array in arrays.prefix(limit) where all.count < Self.jobLimit {
            let tasks: CLIOutput.Jobs? = try cluster.queryIfPresent("job", "list", "--all", "--tasks-of=\(array.id)")
            for task in tasks?.jobs ?? [] where known.insert(task.id).inserted {
                count(task)
                all.append(task)
            }
        }
        // A parent's count of unfinished children (`left`) includes those in the list, so subtract them here.
        var left = Dictionary(parents.map { ($0.id, Int($0.counts?.left ?? 0)) }) { first, _ in first }
        for job in all where job.endedUnixSeconds == nil { if let parent = job.parentId { left[parent]? -= 1 } }
        all.removeAll { $0.counts != nil }
        let open = left.values.reduce(all.count { $0.endedUnixSeconds == nil }) { $0 + max(0, $1) }
        note("Jobs that still wait or run are left out", open)
        note("Tasks that never began or are not listed any more are left out", parents.map(missing).reduce(0, +))
        note("Arrays beyond the \(limit) largest are among these", arrays.count - limit)
        return all
    }

    private mutating func note(_ message: String, _ count: Int) {
        if count > 0 { notes.append("\(message): \(count).") }
    }
}

/// The jobs' resource requests, which must be queried one job at a time.
private struct ResourceRequests {
    private(set) var byOrigin: [Substring: CLIOutput.Specification] = [:]
    private(set) var byFamily: [[Substring]: CLIOutput.Specification] = [:]

    /// Queries one job of each name first and then the others, longest running first, up to `limit`.
    init(of jobs: [CLIOutput.Job], in cluster: some ClusterSource, limit: Int) throws {
        var origins: [Substring: (family: [Substring], seconds: Double)] = [:]
        var families: [[Substring]: Double] = [:]
        for job in jobs {
            origins[job.submissionID, default: (job.family, 0)].seconds += job.runDuration ?? 0
            families[job.family, default: 0] += job.runDuration ?? 0
        }
        let ranked = origins.sorted { ($0.value.seconds, $0.key) > ($1.value.seconds, $1.key) }
            .map { (id: $0.key, family: $0.value.family, weight: families.removeValue(forKey: $0.value.family) ?? 0) }
            .sorted { $0.weight > $1.weight }
        for (id, family, _) in ranked.prefix(limit) {
            guard let shown: CLIOutput.JobShowOutput = try cluster.queryIfPresent("job", "show", String(id)) else {
                continue
            }
            let json = Array(shown.specificationJson.utf8)
            let request: CLIOutput.Specification = try cluster.read(json, of: ["job", "show", String(id)])
            byOrigin[id] = request
            byFamily[family] = byFamily[family] ?? request
        }
    }
}

extension CLIOutput.Job {
    /// The ID of the original submission.
    ///
    /// Tasks and scheduled runs have the resources of that submission, and their IDs start with its ID.
    fileprivate var submissionID: Substring { id.prefix { $0 != "-" } }

    fileprivate var family: [Substring] { [(user ?? "")[...], name.prefix { $0 != "[" }] }

    /// The run time of an ended job, which excludes pauses only if the job has a time limit.
    fileprivate var runDuration: Double? {
        guard let startedUnixSeconds, let endedUnixSeconds else { return nil }
        return max(0.001, runSeconds ?? endedUnixSeconds - startedUnixSeconds)
    }
}

extension ClusterSource {
    func nodes() throws -> [CLIOutput.Node] { try (query("node", "list") as CLIOutput.Nodes).nodes ?? [] }
}
