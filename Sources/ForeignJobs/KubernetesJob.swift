import ClusterModel

/// Reads a `Job` or `CronJob` of Kubernetes (batch/v1).
struct KubernetesJob {
    let draft: Draft

    private static let omissions = [
        Omission(
            """
            annotations creationTimestamp uid resourceVersion generation selfLink managedFields ownerReferences \
            finalizers status selector manualSelector ttlSecondsAfterFinished successfulJobsHistoryLimit \
            failedJobsHistoryLimit terminationMessagePath terminationMessagePolicy template.metadata \
            jobTemplate.metadata podReplacementPolicy hostPath.type
            """,
            nil,
            Reason.bookkeeping
        ),
        Omission("namespace tolerations schedulerName", nil, Reason.foreignName),
        Omission("priorityClassName priority preemptionPolicy", nil, Reason.order),
        Omission("ephemeral-storage", nil, Reason.disk),
        Omission("requests.memory", nil, "memory is set aside only as far as it is limited"),
        Omission("imagePullPolicy", nil, Reason.pull),
        Omission("imagePullSecrets", nil, "the image is pulled with the node's login"),
        Omission("dnsPolicy hostNetwork enableServiceLinks", nil, Reason.network),
        Omission("hostAliases dnsConfig subdomain", .network, Reason.network),
        Omission("ports", .ports, Reason.ports),
        Omission("envFrom", .secrets, Reason.secrets),
        Omission(
            "serviceAccountName serviceAccount automountServiceAccountToken",
            .secrets,
            "the container gets no token, and reaches no Kubernetes"
        ),
        Omission("initContainers", .containers, Reason.containers),
        Omission("affinity topologySpreadConstraints nodeName", .placement, Reason.placement),
        Omission("livenessProbe startupProbe", .health, Reason.health),
        Omission("readinessProbe", nil, Reason.health),
        Omission("suspend", .start, "the job is not held; hold it with 'godwit job hold'"),
        Omission("podFailurePolicy successPolicy maxFailedIndexes", .retries, "every failure counts alike"),
        Omission("postStart preStop", .containers, "nothing runs after the start or before the end"),
        Omission(
            "runAsNonRoot allowPrivilegeEscalation readOnlyRootFilesystem seccompProfile",
            nil,
            Reason.privileges
        ),
        Omission(
            "privileged fsGroup supplementalGroups hostPID hostIPC runtimeClassName",
            .privileges,
            Reason.privileges
        ),
        Omission("sysctls", .limits, Reason.limits),
    ]

    func read(_ documents: [Field]) {
        let kinds = documents.map { $0["kind"]?.text ?? "" }
        guard let position = kinds.firstIndex(where: { $0 == "Job" || $0 == "CronJob" }) else {
            let message = "of Kubernetes only a Job or a CronJob can run here, and this is '\(kinds[0].prefix(63))'"
            return draft.refuse(documents[0]["kind"]?.place ?? .nowhere, "kind", message)
        }
        for (other, kind) in zip(documents, kinds) where other !== documents[position] {
            draft.remark(other.place.line, kind, .documents, "only the first job of a file is read; this is left out")
        }
        let root = documents[position]
        if let version = root["apiVersion"], version.text?.hasPrefix("batch/") == false {
            version.remark(.unknown, "the file is read as batch/v1")
        }
        draft.name = root["metadata"]?["name", "generateName"]?.text ?? ""
        root["metadata"]?["labels"]?.copyAsLabels()
        var job = root["spec"]
        if kinds[position] == "CronJob", let turns = job {
            schedule(turns)
            job = turns["jobTemplate"]?["spec"]
        }
        guard let job, let pod = job["template"]?["spec"], let containers = pod["containers"]?.elements,
            let container = containers.first
        else { return draft.refuse(root.place, "spec", "the job has no container; add template.spec.containers") }
        for other in containers.dropFirst() { other.remark(.containers, Reason.containers) }
        read(job: job)
        read(container: container)
        read(pod: pod, container: container)
        draft.remarkOnVariables(beginningWith: ["KUBERNETES_"])
        draft.remark(0, "", nil, Reason.network + "; it knows no services of Kubernetes")
        root.remarkOnRest(Self.omissions)
    }

    private func schedule(_ turns: Field) {
        guard let when = turns["schedule"], let line = when.text else {
            return draft.refuse(turns.place, "spec.schedule", "a CronJob needs a schedule; add one")
        }
        draft.set("schedule.when", .text(line, at: when.place))
        let days = line.fields.count == 5 ? [line.fields[2], line.fields[4]] : []
        if days.contains(where: { $0.hasPrefix("*/") }), !days.contains(where: { ["*", "?", "*/1"].contains($0) }) {
            when.remark(.schedule, "there either the day or the weekday must fit; here both")
        }
        turns["timeZone"]?.copy(to: "schedule.zone")
        let policy = turns["concurrencyPolicy"]
        let overlap = ["Allow": "allow", "Forbid": "skip", "Replace": "replace"][policy?.text ?? "Allow"]
        if let overlap = overlap ?? policy?.wrong("Allow, Forbid or Replace") {
            draft.set("schedule.overlap", .bare(overlap), because: policy == nil ? "the default there" : nil)
        }
        if let late = turns["startingDeadlineSeconds"], let seconds = late.count {
            draft.set("schedule.missed", .bare("skip"))
            draft.set("schedule.missedAfter", .seconds(max(1, seconds), at: late.place))
        }
    }

    private func read(job: Field) {
        let (completions, parallelism) = (job["completions"], job["parallelism"])
        let atOnce = parallelism?.count ?? 1
        let count = completions?.count ?? atOnce
        if count == 0 || atOnce == 0 {
            (count == 0 ? completions ?? parallelism : parallelism)?.remark(.start, Reason.start)
        }
        if count > 1 {
            draft.set("array.indices", .text("0-\(count - 1)", at: (completions ?? job).place))
            draft.set("array.atOnce", .bare("\(max(1, min(atOnce, count)))"))
            if completions == nil {
                parallelism?.remark(.tasks, "there the job is done when one pod succeeds; here all tasks must")
            }
        }
        if job["completionMode"]?.text == "Indexed" {
            draft.setVariable("JOB_COMPLETION_INDEX", count > 1 ? Draft.index : "0")
        }
        let each = job["backoffLimitPerIndex"]
        let limit = each ?? job["backoffLimit"]
        let retries = limit?.count ?? 6
        draft.retry(retries, at: limit?.place.line ?? 0, because: limit == nil ? "the default there" : nil)
        if retries > 0 {
            draft.set("retries.backoff", .bare("10s"))
            draft.set("retries.maximumBackoff", .bare("6m"))
        }
        if count > 1, each == nil {
            let reason = "retries count for each task, and the other tasks go on when one has failed"
            draft.remark(limit?.place.line ?? 0, "backoffLimit", nil, reason)
        }
        if let deadline = job["activeDeadlineSeconds"], let seconds = deadline.count {
            draft.set("longestRun", .seconds(seconds, at: deadline.place))
            deadline.remark(count > 1 ? .limits : nil, "it holds for each try of each task, without the waiting")
        }
    }

    private func read(container: Field) {
        container["name"]?.settle()
        container["image"]?.copy(to: "image")
        container["workingDir"]?.copy(to: "workingDirectory")
        container["lifecycle"]?["stopSignal"]?.copy(to: "stop.signal")
        for key in ["add", "drop"] {
            for field in container["securityContext"]?["capabilities"]?[key]?.elements ?? [] {
                draft.listCapability(field, under: key)
            }
        }
        for entry in container["env"]?.elements ?? [] {
            guard let name = entry["name"]?.text ?? entry.wrong("a name and a value") else { continue }
            guard let source = entry["valueFrom"] else {
                draft.setVariable(name, expanded(entry["value"]?.text ?? ""))
                continue
            }
            let field = source["fieldRef"]?["fieldPath"]?.text
            if field?.contains("job-completion-index") == true, let index = draft.variable("JOB_COMPLETION_INDEX") {
                draft.setVariable(name, index)
            } else if field != nil || source["resourceFieldRef"] != nil {
                source.remark(.variables, "\(name) is not set: there is no pod to take it from")
            } else {
                source.remark(.secrets, "\(name) is not set: \(Reason.secrets)")
            }
        }
        draft.command = container["command"]?.texts.map(expanded) ?? []
        draft.arguments = container["args"]?.texts.map(expanded) ?? []
        let (requests, limits) = (container["resources"]?["requests"], container["resources"]?["limits"])
        for (key, field) in [("cpus", requests?["cpu"] ?? limits?["cpu"]), ("cpuLimit", limits?["cpu"])] {
            if let field, let count = quantity(field) { draft.set("resources.\(key)", .cpus(count, at: field.place)) }
        }
        if let field = limits?["memory"], let bytes = quantity(field) {
            draft.set("resources.memory", .memory(bytes, at: field.place))
        }
        for case let field? in [requests, limits].map({ $0?["nvidia.com/gpu", "amd.com/gpu"] }) {
            if let count = field.count { draft.set("resources.gpus", .bare("\(count)", at: field.place)) }
        }
    }

    private func read(pod: Field, container: Field) {
        if let policy = pod["restartPolicy"], policy.text == "Always" { policy.remark(.service, Reason.service) }
        if let field = pod["hostname"], let name = field.text { draft.setHostname(name, from: field) }
        if let field = pod["terminationGracePeriodSeconds"], let seconds = field.count {
            draft.setStopGrace(.seconds(seconds), from: field)
        }
        func identity(_ key: String) -> Int? {
            let ofPod = pod["securityContext"]?[key]?.count
            return container["securityContext"]?[key]?.count ?? ofPod
        }
        let group = identity("runAsGroup").map { ":\($0)" }
        if let user = identity("runAsUser") {
            draft.set("user", .text("\(user)\(group ?? "")"))
        } else if group != nil {
            draft.remark(pod.place.line, "runAsGroup", .privileges, "a group is set only with a user; add runAsUser")
        }
        var labels: [(String, DocumentNode)] = []
        for entry in pod["nodeSelector"]?.entries ?? [] {
            guard let text = entry.text, !(entry.key.hasSuffix("kubernetes.io/os") && text == "linux") else { continue }
            labels.append((entry.key, .text(text, at: entry.place)))
            entry.remark(nil, "the job waits for a node with this label; see 'godwit node label'")
        }
        if !labels.isEmpty { draft.set("constraints.labels", .mapping(labels)) }
        var folders: [String: String] = [:]
        let mounts = container["volumeMounts"]?.elements ?? []
        let shared = mounts.first { $0["mountPath"]?.text.map { absolute($0, from: "/") } == "/dev/shm" }
        var isSharedRead = false
        for volume in pod["volumes"]?.elements ?? [] {
            let name = volume["name"]?.text ?? ""
            // The way in which pods enlarge /dev/shm; without a limit it is as large as their memory, as here.
            if name == shared?["name"]?.text, let empty = volume["emptyDir"], empty["medium"]?.text == "Memory" {
                if let field = empty["sizeLimit"], let bytes = quantity(field) {
                    draft.set("resources.sharedMemory", .memory(bytes, at: field.place))
                }
                isSharedRead = true
                continue
            }
            folders[name] = volume["hostPath"]?["path"]?.text
            if folders[name] == nil { volume.remark(nil, "it is no folder of the node, and is left out") }
        }
        for mount in mounts where !isSharedRead || mount !== shared {
            guard let folder = folders[mount["name"]?.text ?? ""], let target = mount["mountPath"]?.text else {
                mount.remark(.volumes, "this folder is the image's or is missing: " + Reason.volumes)
                continue
            }
            let source = absolute(mount["subPath"]?.text ?? "", from: folder)
            draft.mount(source, at: target, isReadOnly: mount["readOnly"]?.flag ?? false)
        }
    }

    /// With `$(NAME)` replaced where the variable is set so far, and `$$` by `$`.
    private func expanded(_ text: String) -> String {
        var (result, rest) = ("", text[...])
        while let character = rest.popFirst() {
            let name = character == "$" && rest.first == "(" ? rest.dropFirst().prefix(256).prefix { $0 != ")" } : ""
            if !name.isEmpty, rest.dropFirst(name.count + 1).first == ")" {
                guard draft.append(draft.variable(String(name)) ?? "$(\(name))", to: &result) else { break }
                rest = rest.dropFirst(name.count + 2)
            } else {
                if character == "$", rest.first == "$" { rest.removeFirst() }
                result.append(character)
            }
        }
        return result
    }

    private func quantity(_ field: Field) -> Double? {
        let units: [String: Double] = [
            "": 1, "m": 0.001, "k": 1e3, "M": 1e6, "G": 1e9, "T": 1e12, "Ki": 0x1p10, "Mi": 0x1p20, "Gi": 0x1p30,
            "Ti": 0x1p40,
        ]
        guard let text = field.text else { return nil }
        let suffix = String(text.reversed().prefix(while: \.isLetter).reversed())
        guard let unit = units[suffix], let number = decimalNumber(String(text.dropLast(suffix.count))), number >= 0
        else { return field.wrong("a quantity such as 2, 500m or 512Mi") }
        return number > 0 ? number * unit : nil
    }
}
