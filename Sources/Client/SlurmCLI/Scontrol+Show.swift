// The output of `scontrol show`, limited to the keys that apply to Godwit.
extension Scontrol {
    /// The output of `show job`.
    package func lines(_ found: [SlurmJob], _ selection: SlurmSelection) throws(SlurmError) -> [String] {
        let jobs = selection.select(found)
        if jobs.isEmpty, !selection.specifiers.isEmpty { throw .unknownJob }
        return jobs.isEmpty ? ["No jobs in the system"] : jobs.flatMap(record(of:))
    }

    /// The output of `show node`.
    package func lines(nodes names: [String], of cluster: SlurmCluster) throws(SlurmError) -> [String] {
        let members = cluster.partitions.map { (name: $0.name, nodes: Set($0.nodes.map(\.name))) }
        return try lookUp("Node", names, among: cluster.nodes, by: \.name).flatMap { node in
            var undrainedNode = node
            undrainedNode.isDraining = false
            let partitions = members.filter { $0.nodes.contains(node.name) }.map(\.name)
            return record([
                "NodeName=\(node.name) CoresPerSocket=1",
                "CPUAlloc=\(node.allocatedCPUs) CPUEfctv=\(node.cpus) CPUTot=\(node.cpus) CPULoad=\(node.loadText)",
                "AvailableFeatures=\(node.featureList)", "ActiveFeatures=\(node.featureList)", "Gres=\(node.gres)",
                "NodeAddr=\(node.address) NodeHostName=\(node.name)",
                "RealMemory=\(node.mebibytes) AllocMem=\(node.allocatedMebibytes) FreeMem=\(node.freeMebibytes)",
                "State=\(undrainedNode.state.long.uppercased())\(node.isDraining ? "+DRAIN" : "") ThreadsPerCore=1",
                "Partitions=\(partitions.joined(separator: ","))",
            ])
        }
    }

    /// The output of `show partition`.
    package func lines(partitions names: [String], of cluster: SlurmCluster) throws(SlurmError) -> [String] {
        try lookUp("Partition", names, among: cluster.partitions, by: \.name).flatMap { partition in
            let nodes = partition.nodes
            return record([
                "PartitionName=\(partition.name)",
                "AllowGroups=ALL AllowAccounts=\(partition.accounts.joined(separator: ",").or("ALL")) AllowQos=ALL",
                "AllocNodes=ALL Default=\(partition.isDefault ? "YES" : "NO")",
                "MaxNodes=UNLIMITED MaxTime=\(partition.timeLimit.map(longDuration) ?? "UNLIMITED") MinNodes=0",
                "Nodes=\(HostList.compress(nodes.map(\.name)).or("(null)"))",
                "State=\(partition.isUp ? "UP" : "DOWN") TotalCPUs=\(nodes.map(\.cpus).reduce(0, +)) TotalNodes=\(nodes.count)",
                "DefMemPerNode=UNLIMITED MaxMemPerNode=UNLIMITED",
            ])
        }
    }

    /// The output of `show reservation`.
    package func lines(reservations names: [String], of cluster: SlurmCluster) throws(SlurmError) -> [String] {
        let found = try lookUp("Reservation", names, among: cluster.reservations, by: \.name)
        if found.isEmpty { return ["No reservations in the system"] }
        return found.flatMap { reservation -> [String] in
            let times = "StartTime=\(clock.text(reservation.start)) EndTime=\(clock.text(reservation.end))"
            let duration = longDuration(max(0, reservation.end - reservation.start))
            let flags = reservation.accounts.isEmpty ? "MAINT,SPEC_NODES" : "SPEC_NODES"
            let isActive = reservation.start <= clock.callTime && clock.callTime < reservation.end
            let accounts = reservation.accounts.joined(separator: ",").or("(null)")
            return record([
                "ReservationName=\(reservation.name) \(times) Duration=\(duration)",
                "Nodes=\(HostList.compress(reservation.nodes)) NodeCnt=\(reservation.nodes.count) Flags=\(flags)",
                "Users=(null) Accounts=\(accounts) State=\(isActive ? "ACTIVE" : "INACTIVE")",
            ])
        }
    }

    /// The output of `show licenses`.
    package func lines(licences names: [String], of cluster: SlurmCluster) throws(SlurmError) -> [String] {
        let found = try lookUp("License", names, among: cluster.licences) { $0.name }
        if found.isEmpty { return ["No licenses configured in Slurm."] }
        return found.map { name, total, used in
            let counts = "Total=\(total) Used=\(used) Free=\(max(0, total - used)) Reserved=0 Remote=no"
            return "LicenseName=\(cell(name))\(isOneLiner ? " " : "\n    ")\(counts)"
        }
    }

    private func lookUp<Item>(
        _ kind: String,
        _ names: [String],
        among all: [Item],
        by name: (Item) -> String
    ) throws(SlurmError) -> [Item] {
        let wanted = Set(names)
        if let missing = wanted.subtracting(all.map(name)).min() {
            throw SlurmError("\(kind) \(missing) not found", omitsPrefix: true)
        }
        return all.filter { wanted.isEmpty || wanted.contains(name($0)) }
    }

    private func record(of job: SlurmJob) -> [String] {
        let array = job.array.map { " ArrayJobId=\($0.number) ArrayTaskId=\($0.text)" } ?? ""
        let dependencies = job.dependencies.joined(separator: ",").or("(null)")
        let start = clock.text(job.start, or: "Unknown")
        let end = clock.text(job.expectedEnd, or: "Unknown")
        return record([
            "JobId=\(job.rawID)\(array) JobName=\(job.name)",
            "UserId=\(job.user)",
            "Priority=\(job.displayPriority) Nice=\(-job.priority) Account=\(job.account.or("(null)")) QOS=normal",
            "JobState=\(job.state.rawValue) Reason=\(job.reason) Dependency=\(dependencies)",
            "Requeue=\(job.requeues ? 1 : 0) BatchFlag=1 ExitCode=\(job.exitText)",
            "RunTime=\(longDuration(job.elapsed)) TimeLimit=\(job.timeLimit.map(longDuration) ?? "UNLIMITED") TimeMin=N/A",
            "SubmitTime=\(clock.text(job.submitTime)) EligibleTime=\(clock.text(job.notBefore ?? job.submitTime))",
            "StartTime=\(start) EndTime=\(end) Deadline=\(clock.text(job.deadline, or: "N/A"))",
            "Partition=\(job.partition)", "NodeList=\(job.nodeList)", job.nodes.first.map { "BatchHost=\($0)" },
            "NumNodes=\(job.nodeCount) NumCPUs=\(job.totalCPUs)", "TRES=\(job.resources.joined(separator: ","))",
            "MinCPUsNode=\(job.cpus) MinMemoryNode=\(job.memoryText)",
            job.reservation.isEmpty ? nil : "Reservation=\(job.reservation)",
            job.licences.isEmpty ? nil : "Licenses=\(job.licences)",
            "Command=\(job.command.or("(null)"))", "WorkDir=\(job.workingDirectory)",
            job.comment.isEmpty ? nil : "Comment=\(job.comment)",
            job.systemComment.isEmpty ? nil : "SystemComment=\(job.systemComment)",
            "StdErr=\(job.path(job.error))", "StdOut=\(job.path(job.output))",
        ])
    }

    private func record(_ lines: [String?]) -> [String] {
        let lines = lines.compactMap(\.self).map { cell($0) }
        return isOneLiner ? [lines.joined(separator: " ")] : [lines.joined(separator: "\n   "), ""]
    }
}
