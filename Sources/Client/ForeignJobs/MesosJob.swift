import JobModel

/// Converts a Marathon app or a Chronos job, both of which describe a Mesos task.
struct MesosJob {
    let draft: Draft

    private static let unsupportedKeys = [
        UnsupportedKeys(
            """
            description version versionInfo upgradeStrategy killSelection unreachableStrategy successCount errorCount \
            lastSuccess lastError errorsSinceLastSuccess softError dataProcessingJobType container.type \
            docker.type backoffSeconds backoffFactor maxLaunchDelaySeconds ownerName secrets
            """,
            nil,
            RemarkText.bookkeeping
        ),
        UnsupportedKeys("acceptedResourceRoles role", nil, RemarkText.foreignName),
        UnsupportedKeys("highPriority", nil, RemarkText.order),
        UnsupportedKeys("network networks", nil, RemarkText.network),
        UnsupportedKeys("ipAddress networkName networkInfos", .network, RemarkText.network),
        UnsupportedKeys("ports portDefinitions portMappings requirePorts", .ports, RemarkText.ports),
        UnsupportedKeys("storeUrls", .files, "they are not fetched; name them in fetch"),
        UnsupportedKeys("healthChecks readinessChecks", .health, RemarkText.health),
        UnsupportedKeys("constraints", .placement, RemarkText.placement),
        UnsupportedKeys("privileged", .privileges, RemarkText.privileges),
        UnsupportedKeys("dependencies", .dependency, "the job does not wait for them; convert the file and add after"),
        UnsupportedKeys(
            "parents",
            .dependency,
            "alone, the job runs once, immediately; submit their files in the same command"
        ),
        UnsupportedKeys("disabled", .start, "the job is not held; hold it with 'godwit job hold'"),
        UnsupportedKeys("executor executorFlags async", .scheduler, "there is no executor; the command runs by itself"),
    ]

    /// Reads an app; `id` is its absolute ID if it is part of a group.
    func readMarathon(_ root: Field, id: String? = nil) {
        let written = root["id"]?.text ?? ""
        draft.name = id ?? written
        draft.setVariable("MARATHON_APP_ID", absolute(draft.name, from: "/"))
        if !draft.isService { draft.remark(0, "", .service, RemarkText.service) }
        if let line = root["cmd"]?.text, !line.isEmpty { draft.command = ["/bin/sh", "-c", line] }
        if draft.command.isEmpty { draft.arguments = root["args"]?.texts ?? [] }
        if !draft.isService, let instances = root["instances"], let count = instances.count {
            if count > 1 { draft.set("array", .unquoted("\(count)", at: instances.position)) }
            if count == 0 { instances.remark(.start, "one instance still runs") }
        }
        for entry in root["env"]?.entries ?? [] {
            if entry.node.scalar == nil {
                let secret = MesosSandbox(draft: draft, root: root).secret(of: entry)
                if let secret { draft.setVariable(entry.key, toSecret: secret) }
            } else if let text = entry.text {
                draft.setVariable(entry.key, text)
            }
        }
        root["user"]?.copy(to: "user")
        root["labels"]?.copyAsLabels()
        if draft.isService { readService(root) }
        readTask(root, isChronos: false)
    }

    func readChronos(_ root: Field) {
        draft.name = root["name"]?.text ?? ""
        draft.setVariable("CHRONOS_JOB_NAME", draft.name)
        let line = root["command"]?.text ?? ""
        let arguments = root["arguments"]?.texts ?? []
        if root["shell"]?.flag ?? true, !line.isEmpty {
            draft.command = ["/bin/sh", "-c", line]
            if !arguments.isEmpty { root["arguments"]?.remark(.unknown, "they are left out; add them to the command") }
        } else {
            draft.arguments = (line.isEmpty ? [] : [line]) + arguments
        }
        for entry in root["environmentVariables"]?.elements ?? [] {
            if let name = entry["name"]?.text { draft.setVariable(name, entry["value"]?.text ?? "") }
        }
        root["runAsUser"]?.copy(to: "user")
        let retries = root["retries"]
        draft.setRetries(
            retries?.count ?? 2,
            isDefault: retries == nil,
            at: retries?.position.line ?? 0,
            because: retries == nil ? "the Chronos default" : nil
        )
        ChronosSchedule.read(root, into: draft)
        if draft.has("schedule") {
            draft.set("schedule.missed", .unquoted("skip"), because: "as in Chronos, a run that is too late is skipped")
            root["epsilon"]?.copy(to: "schedule.missedAfter")
            if root["concurrent"]?.flag == true { draft.set("schedule.overlap", .unquoted("allow")) }
        } else {
            for key in ["scheduleTimeZone", "epsilon", "concurrent"] { root[key]?.remark(nil, "there is no schedule") }
        }
        if let owner = root["owner"], let list = owner.text, !list.isEmpty,
            let reason = draft.setMail(to: list, onlyOnFailure: true)
        {
            owner.remark(nil, reason)
        }
        readTask(root, isChronos: true)
    }

    /// An option of `docker run`.
    private func read(parameter: Field) {
        guard let key = parameter["key"]?.text, let field = parameter["value"], let text = field.text else {
            return parameter.remark(.unknown, RemarkText.unknown)
        }
        switch key {
        case "hostname": draft.setHostname(text, from: field)
        case "shm-size": draft.setSharedMemory(text, from: field)
        case "ulimit": draft.setUlimit(text.cut(at: "=").head, text.cut(at: "=").tail ?? "", from: field)
        case "cap-add", "cap-drop": draft.appendCapability(field, under: String(key.dropFirst(4)))
        case "stop-signal": field.copy(to: "stop.signal")
        case "stop-timeout": draft.setStopGrace(nonNegativeInteger(text).map { .seconds($0) }, from: field)
        default: parameter.remark(.unknown, "this Docker option is left out")
        }
    }

    private func readTask(_ root: Field, isChronos: Bool) {
        if let field = root["cpus"], let count = field.number {
            draft.requireCPUs(count, at: field.position)
        }
        if let field = root["mem"], let size = field.number, size > 0 {
            draft.set("resources.memory", .memory(size * 0x1p20, at: field.position))
        }
        if let field = root["gpus"], let count = field.count, count > 0 {
            draft.set("resources.gpus", .unquoted("\(count)", at: field.position))
        }
        if let field = root["disk"], let size = field.number { draft.setDisk(size * 0x1p20, at: field.position) }
        let container = root["container"]
        (container?["docker"]?["image"] ?? container?["image"])?.copy(to: "image")
        for parameter in (container?["docker"]?["parameters"] ?? container?["parameters"])?.elements ?? [] {
            read(parameter: parameter)
        }
        if let field = root["taskKillGracePeriodSeconds"], let seconds = field.count {
            draft.setStopGrace(.seconds(seconds), from: field)
        }
        if let field = container?["docker"]?["forcePullImage"] ?? container?["forcePullImage"], let flag = field.flag {
            draft.setPullPolicy(flag ? "always" : "missing", from: field)
        }
        // Without an image there is no entry point that the arguments could follow.
        if !draft.has("image"), draft.command.isEmpty { swap(&draft.command, &draft.arguments) }
        let sandbox = MesosSandbox(draft: draft, root: root)
        sandbox.read(isChronos: isChronos)
        if let login = container?["docker"]?["pullConfig"], let source = sandbox.source(of: login) {
            draft.setRegistryLogin(source, for: login)
        }
        for volume in container?["volumes"]?.elements ?? [] {
            if volume["secret"] != nil, let path = volume["containerPath"]?.text {
                let target = absolute(path, from: MesosSandbox.folder)
                if let name = sandbox.secret(of: volume) {
                    draft.addFile(DraftFile(.secret(name), at: target, for: volume))
                }
                continue
            }
            guard let source = volume["hostPath"]?.text, let target = volume["containerPath"]?.text,
                source.hasPrefix("/"), target.hasPrefix("/")
            else {
                volume.remark(.volumes, RemarkText.volumes)
                continue
            }
            draft.mount(source, at: target, isReadOnly: volume["mode"]?.text?.uppercased() == "RO")
        }
        if !draft.has("image") { draft.remarkOnVisibleFiles(line: 0, subject: "") }
        draft.remarkOnVariables(beginningWith: ["MESOS_", "mesos_", "MARATHON_", "CHRONOS_", "PORT"])
        root.remarkOnUnreadFields(
            Self.unsupportedKeys + (draft.isService ? Self.unsupportedServiceKeys : []) + [
                UnsupportedKeys("args", .unknown, "they are left out; add them to cmd")
            ]
        )
    }
}
