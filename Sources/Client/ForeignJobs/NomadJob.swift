import JobModel

/// Converts the first task of a Nomad job, written in HCL or in the JSON of Nomad's API.
struct NomadJob {
    let draft: Draft

    private static let unsupportedKeys = [
        UnsupportedKeys(
            """
            job.name update migrate version status status_description stable submit_time create_index modify_index \
            job_modify_index all_at_once leader spec_type restart.interval restart_policy.interval reschedule.interval \
            reschedule.delay delay_function max_delay reschedule_policy.interval reschedule_policy.delay \
            render_templates variable variables locals change_mode change_signal change_script splay wait once \
            vault_grace error_on_missing_key err_missing_key chown auth_soft_fail
            """,
            nil,
            RemarkText.bookkeeping
        ),
        UnsupportedKeys("datacenters region namespace node_pool", nil, RemarkText.foreignName),
        UnsupportedKeys("priority affinity affinities spread spreads", nil, RemarkText.order),
        UnsupportedKeys("sticky ephemeral_disk.migrate", .volumes, "every attempt starts with empty folders"),
        UnsupportedKeys("template.source source_path", .files, "only the data of a template is written"),
        UnsupportedKeys("uid gid", nil, "the file is accessible to the container's user"),
        UnsupportedKeys("headers getter_headers insecure getter_insecure", .files, "a URL is fetched without this"),
        UnsupportedKeys("logs log_config logging", nil, RemarkText.logs),
        UnsupportedKeys("shutdown_delay", nil, "the stop signal is sent without a delay"),
        UnsupportedKeys("network_mode", nil, RemarkText.network),
        UnsupportedKeys("dns_servers extra_hosts", .network, RemarkText.network),
        UnsupportedKeys("network networks ports port_map service services", .ports, RemarkText.ports),
        UnsupportedKeys("dispatch_payload", .files, "the job is not dispatched, so there is no payload"),
        UnsupportedKeys("vault identity consul", .secrets, "the job gets no token; convert the file and add secrets"),
        UnsupportedKeys("volume volumes volume_mount volume_mounts mount mounts", .volumes, RemarkText.volumes),
        UnsupportedKeys(
            "access_mode attachment_mode mount_options selinux_label",
            nil,
            "the folder is mounted as the node has it"
        ),
        UnsupportedKeys("per_alloc", .volumes, "all tasks get the same folder"),
        UnsupportedKeys("constraint constraints", .placement, RemarkText.placement),
        UnsupportedKeys("privileged devices device", .privileges, RemarkText.privileges),
        UnsupportedKeys("sysctl", .limits, RemarkText.limits),
        UnsupportedKeys(
            "parameterized parameterized_job",
            .start,
            "the job is not dispatched; it runs once, immediately"
        ),
        UnsupportedKeys("stop", .start, RemarkText.start),
    ]

    func read(_ root: Field) {
        let job = root["job"] ?? root
        let groups = job["group", "task_groups"]?.elements ?? []
        let group = (draft.isService ? draft.chooseService(among: groups) : groups.first) ?? job
        let tasks = group["task", "tasks"]?.elements ?? []
        // Tasks with a `lifecycle` are init or sidecar tasks.
        guard let task = tasks.first(where: { $0["lifecycle"] == nil }) ?? tasks.first else {
            return draft.refuse(job.position, job.path, "the job has no task; add a group with one")
        }
        for other in groups where other !== group {
            if draft.isService { other.markHandled() } else { other.remark(.containers, RemarkText.containers) }
        }
        for other in tasks where other !== task { other.remark(.containers, RemarkText.containers) }
        draft.name = (job["id"] ?? job["name"])?.text ?? ""
        let type = job["type"]?.text ?? "service"
        let line = job["type"]?.position.line ?? 0
        let count = group["count"]?.count ?? 1
        if !draft.isService {
            if !type.hasSuffix("batch") { draft.remark(line, "type \(type)", .service, RemarkText.service) }
            if type.hasPrefix("sys") { draft.remark(line, "type \(type)", .nodes, "it runs on one node, not on each") }
            if count > 1 { draft.set("array", .unquoted("\(count)", at: group.position)) }
            if count == 0 { group["count"]?.remark(.start, "one task still runs") }
        } else if type.hasSuffix("batch") {
            return draft.refuseAsJob("a batch job", at: job.position)
        }
        let names = [("JOB", job), ("GROUP", group), ("TASK", task)]
        for (level, field) in names { draft.setVariable("NOMAD_\(level)_NAME", field["name"]?.text ?? draft.name) }
        draft.setVariable("NOMAD_JOB_ID", draft.name)
        // The instance numbers of a Godwit service can have gaps, so they cannot serve as Nomad's allocation index.
        if count <= 1 || !draft.isService {
            draft.setVariable("NOMAD_ALLOC_INDEX", count > 1 ? Draft.taskIndexPlaceholder : "0")
        }
        let files = NomadFiles(self, driver: task["driver"]?.text ?? "")
        for entry in [job, group, task].flatMap({ $0["meta"]?.elements.flatMap(\.entries) ?? [] }) {
            let key = String(entry.key.map { $0.isIdentifierCharacter ? $0 : "_" })
            let value = segments(entry).text
            for name in [key, key.uppercased()] { draft.setVariable("NOMAD_META_" + name, value) }
        }
        for constraint in [job, group, task].flatMap({ $0["constraint", "constraints"]?.elements ?? [] }) {
            let words = Set(constraint.node.pairs.compactMap(\.value.scalar)).subtracting(["="])
            // Every node runs Linux.
            if words == ["${attr.kernel.name}", "linux"] { constraint.markHandled() }
        }
        if draft.isService {
            readService(job: job, group: group, task: task, isSystem: type == "system")
        } else {
            if let periodic = job["periodic"] { read(periodic: periodic) }
            readRetries(job: job, group: group, task: task)
        }
        if let resources = task["resources"] { read(resources: resources) }
        // Older files request disk space under `resources`.
        for case let field? in [task["resources"]?["disk", "disk_mb"], group["ephemeral_disk"]?["size", "size_mb"]] {
            if let size = field.number { draft.setDisk(size * 0x1p20, at: field.position) }
        }
        files.mountVolumes(of: group, in: task)
        read(task: task, files: files)
        draft.remarkOnVariables(beginningWith: ["NOMAD_"])
        root.remarkOnUnreadFields(Self.unsupportedKeys + (draft.isService ? Self.unsupportedServiceKeys : []))
    }

    private func read(periodic: Field) {
        let lines = periodic["cron", "spec", "crons", "specs"]?.elements ?? []
        guard let first = lines.first else {
            return draft.refuse(periodic.position, periodic.path, "cron is missing; add it")
        }
        periodic["time_zone"]?.copy(to: "schedule.zone")
        CronDialect.nomad.read(first, into: draft)
        for other in lines.dropFirst() { other.remark(.schedule, "a job has one schedule; this one is left out") }
        draft.set("schedule.overlap", .unquoted(periodic["prohibit_overlap"]?.flag == true ? "skip" : "allow"))
        if let enabled = periodic["enabled"], enabled.flag == false {
            enabled.remark(.start, "the scheduled runs still start")
        }
    }

    /// Combines `restart` and `reschedule` into one retry limit.
    ///
    /// Nomad allows all restarts again after each reschedule.
    private func readRetries(job: Field, group: Field, task: Field) {
        let restarts = [group, task].compactMap { $0["restart", "restart_policy"] }
        let reschedules = [job, group].compactMap { $0["reschedule", "reschedule_policy"] }
        let restartCount = restarts.compactMap { $0["attempts"]?.count }.last ?? 3
        let rescheduleCount = reschedules.compactMap { $0["attempts"]?.count }.last ?? 1
        let modes = restarts.compactMap { $0["mode"]?.text }
        let isUnlimited = reschedules.compactMap { $0["unlimited"]?.flag }.last == true || modes.last == "delay"
        let count = isUnlimited ? Int.max : (restartCount + 1) * (rescheduleCount + 1) - 1
        draft.setRetries(
            count,
            isDefault: restarts.isEmpty && reschedules.isEmpty,
            at: (restarts + reschedules).last?.position.line ?? 0,
            because: "restart and reschedule together"
        )
        var delay = DocumentNode.unquoted("15s")
        for case let field? in restarts.map({ $0["delay"] }) {
            // Nomad's JSON format gives durations in nanoseconds.
            let text = field.text ?? ""
            delay =
                Int(text).map { .seconds($0 / 1_000_000_000, at: field.position) } ?? .text(text, at: field.position)
        }
        if count > 0 { for key in ["backoff", "maximumBackoff"] { draft.set("retries.\(key)", delay) } }
    }

    private func read(resources: Field) {
        if let field = resources["cpu"], let megahertz = field.number, megahertz > 0 {
            draft.set("resources.cpus", .cpus(megahertz / 2500, at: field.position), because: "2500 MHz count as one")
            draft.setVariable("NOMAD_CPU_LIMIT", field.text ?? "")
        }
        if let field = resources["cores"], let count = field.number, count > 0 {
            draft.requireCPUs(count, at: field.position)
        }
        for case let field? in [resources["memory", "memory_mb"], resources["memory_max", "memory_max_mb"]] {
            guard let size = field.count, size > 0 else { continue }
            draft.set("resources.memory", .memory(Double(size) * 0x1p20, at: field.position))
            if draft.variable("NOMAD_MEMORY_LIMIT") == nil { draft.setVariable("NOMAD_MEMORY_LIMIT", "\(size)") }
        }
        for device in resources["device", "devices"]?.elements ?? [] {
            if ["gpu", "nvidia/gpu", "amd/gpu"].contains(device["name"]?.text) {
                draft.set("resources.gpus", .unquoted("\(device["count"]?.count ?? 1)", at: device.position))
            } else {
                device.remark(.privileges, RemarkText.privileges)
            }
        }
    }

    private func read(task: Field, files: NomadFiles) {
        for entry in task["env"]?.elements.flatMap(\.entries) ?? [] {
            draft.setVariable(entry.key, segments(entry).text)
        }
        files.read(task: task)
        task["user"]?.copy(to: "user")
        let config = task["config"]
        readContainer(task: task, config: config)
        func words(_ key: String) -> [String] { config?[key]?.elements.map(segments).map(draft.word) ?? [] }
        if let folder = config?["work_dir"]?.elements.first.map(text) {
            draft.set("workingDirectory", .text(folder, at: task.position))
        }
        let driver = task["driver"]
        guard ["docker", "podman"].contains(driver?.text) else {
            draft.command = words("command") + words("args")
            if let field = config?["command"], let name = draft.command.first {
                draft.command[0] = files.program(name, for: field)
            }
            if !draft.has("workingDirectory") { draft.set("workingDirectory", .text(files.root)) }
            if ["exec", "raw_exec"].contains(driver?.text) {
                draft.remarkOnVisibleFiles(line: driver?.line ?? 0, subject: driver?.path ?? "")
            } else {
                (driver ?? task).remark(.unknown, "only the docker, podman, exec and raw_exec drivers are supported")
            }
            return
        }
        if let image = config?["image"] { draft.set("image", .text(text(image), at: image.position)) }
        draft.command = words("entrypoint")
        draft.arguments = words("command") + words("args")
        if let field = config?["force_pull"], field.flag == true { draft.setPullPolicy("always", from: field) }
        if let field = config?["auth"] { draft.setRegistryLogin(for: field) }
    }

    private func readContainer(task: Field, config: Field?) {
        task["kill_signal"]?.copy(to: "stop.signal")
        if let field = task["kill_timeout"], let grace = parseDuration(field) { draft.setStopGrace(grace, from: field) }
        if let field = config?["hostname"] { draft.setHostname(text(field), from: field) }
        if let field = config?["shm_size"] { draft.setSharedMemory(field.text, from: field) }
        for limit in config?["ulimit"]?.elements.flatMap(\.entries) ?? [] {
            draft.setUlimit(limit.key, text(limit), from: limit)
        }
        draft.readCapabilities(of: config)
    }

    /// Expands a field whose value other users will see, and records which variables it exposes.
    func text(_ field: Field) -> String {
        let all = segments(field)
        draft.recordExposure(all, in: field)
        return all.text
    }

    /// Expands `${NAME}` for the variables that are set.
    ///
    /// As in Nomad, other references are left for a shell to expand.
    func segments(_ field: Field) -> [TextSegment] {
        let parts = (field.text ?? "").split(separator: "${", omittingEmptySubsequences: false)
        var result = [TextSegment.text(String(parts[0]))]
        for part in parts.dropFirst() {
            let (name, tail) = String(part).cut(at: "}")
            guard let tail, let value = draft.variable(name) else {
                let isNomadVariable = ["attr", "node", "meta", "var", "local", "env"].contains(name.cut(at: ".").head)
                if isNomadVariable || name.hasPrefix("NOMAD_") && field.key != "args" || name.contains("(") {
                    field.remark(.variables, "${\(name.prefix(60))} has no value here; write it out")
                }
                result.append(.text("${" + part))
                continue
            }
            guard draft.countExpansion(value) else { break }
            let isPublic = name.hasPrefix("NOMAD_") && !name.hasPrefix("NOMAD_META_")
            result += [isPublic ? .text(value) : .value(value, of: name), .text(tail)]
        }
        return result
    }
}
