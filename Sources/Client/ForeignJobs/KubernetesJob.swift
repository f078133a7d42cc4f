import JobModel

/// Reads a `Job` or `CronJob` of Kubernetes (batch/v1).
struct KubernetesJob {
    let draft: Draft

    static let omissions = [
        Omission(
            """
            annotations creationTimestamp uid resourceVersion generation selfLink managedFields ownerReferences \
            finalizers status selector manualSelector ttlSecondsAfterFinished successfulJobsHistoryLimit \
            failedJobsHistoryLimit terminationMessagePath terminationMessagePolicy template.metadata \
            jobTemplate.metadata podReplacementPolicy
            """,
            nil,
            Reason.bookkeeping
        ),
        Omission("namespace tolerations schedulerName", nil, Reason.foreignName),
        Omission("priorityClassName priority preemptionPolicy", nil, Reason.order),
        Omission("requests.memory", nil, "memory is reserved only up to its limit"),
        Omission("dnsPolicy hostNetwork enableServiceLinks", nil, Reason.network),
        Omission("hostAliases dnsConfig subdomain", .network, Reason.network),
        Omission(
            "serviceAccountName serviceAccount automountServiceAccountToken",
            .secrets,
            "the container gets no token, and there is no Kubernetes API"
        ),
        Omission("initContainers", .containers, Reason.containers),
        Omission("affinity topologySpreadConstraints nodeName", .placement, Reason.placement),
        Omission("livenessProbe startupProbe", .health, Reason.health),
        Omission("readinessProbe", nil, Reason.health),
        Omission("suspend", .start, "the job is not held; hold it with 'godwit job hold'"),
        Omission("podFailurePolicy successPolicy maxFailedIndexes", .retries, "all failures are treated the same"),
        Omission("postStart preStop", .containers, "lifecycle hooks are not run"),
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

    static let notesByKind = [
        "Secret": "only its keys are read; no value gets into the job",
        "PersistentVolumeClaim": "no volume is made, so its size and class are left out",
    ]

    func read(_ documents: [Field]) {
        let kinds = documents.map { $0["kind"]?.text ?? "" }
        guard let position = kinds.firstIndex(where: { $0 == "Job" || $0 == "CronJob" }) else {
            let message =
                "only a Kubernetes Job or CronJob can be submitted, and this is '\(kinds[0].prefix(63))'"
                + (kinds.contains("Deployment") || kinds.contains("DaemonSet") ? "; use 'godwit service apply'" : "")
            return draft.refuse(documents[0]["kind"]?.place ?? .nowhere, "kind", message)
        }
        let root = documents[position]
        if let version = root["apiVersion"], version.text?.hasPrefix("batch/") == false {
            version.remark(.unknown, "the file is read as batch/v1")
        }
        draft.name = root["metadata"]?["name", "generateName"]?.text ?? ""
        root["metadata"]?["labels"]?.copyAsLabels()
        var job = root["spec"]
        if kinds[position] == "CronJob", let cronSpec = job {
            schedule(cronSpec)
            job = cronSpec["jobTemplate"]?["spec"]
        }
        guard let job, let pod = job["template"]?["spec"], let containers = pod["containers"]?.elements,
            let container = containers.first
        else { return draft.refuse(root.place, "spec", "the job has no container; add template.spec.containers") }
        for other in containers.dropFirst() { other.remark(.containers, Reason.containers) }
        read(job: job)
        let data = read(pod: pod, container: container, of: root, job: job, among: documents)
        for (other, kind) in zip(documents, kinds) where other !== root {
            if !data.used.contains(ObjectIdentifier(other)) {
                draft.remark(
                    other.place.line,
                    kind,
                    .documents,
                    "only the first job and the data that it names are read"
                )
            } else if let note = Self.notesByKind[kind] {
                draft.remark(other.place.line, kind, nil, note)
            }
        }
        draft.remarkOnVariables(beginningWith: ["KUBERNETES_"])
        draft.remark(0, "", nil, Reason.network + "; Kubernetes Services do not resolve")
        root.remarkOnUnreadFields(Self.omissions)
    }

    /// Reads the pod settings that jobs and services share.
    ///
    /// `job` is the spec that contains the pod template.
    func read(pod: Field, container: Field, of root: Field, job: Field, among documents: [Field]) -> KubernetesData {
        let data = KubernetesData(draft: draft, documents: documents)
        readVariables(of: container, data: data, fieldRefValues: fieldRefValues(root: root, job: job))
        read(container: container)
        read(pod: pod, container: container)
        let mounts = container["volumeMounts"]?.elements ?? []
        let volumes = pod["volumes"]?.elements ?? []
        data.read(mounts: mounts, volumes: volumes)
        return data
    }

    private func schedule(_ cronSpec: Field) {
        guard let when = cronSpec["schedule"], when.text != nil else {
            return draft.refuse(cronSpec.place, "spec.schedule", "a CronJob needs a schedule; add one")
        }
        cronSpec["timeZone"]?.copy(to: "schedule.zone")
        CronDialect.kubernetes.read(when, into: draft)
        let policy = cronSpec["concurrencyPolicy"]
        let overlap = ["Allow": "allow", "Forbid": "skip", "Replace": "replace"][policy?.text ?? "Allow"]
        if let overlap = overlap ?? policy?.reportInvalid("Allow, Forbid or Replace") {
            draft.set("schedule.overlap", .bare(overlap), because: policy == nil ? "the Kubernetes default" : nil)
        }
        if let startingDeadline = cronSpec["startingDeadlineSeconds"], let seconds = startingDeadline.count {
            draft.set("schedule.missed", .bare("skip"))
            draft.set("schedule.missedAfter", .seconds(max(1, seconds), at: startingDeadline.place))
        }
    }

    private func read(job: Field) {
        let completions = job["completions"]
        let parallelism = job["parallelism"]
        let atOnce = parallelism?.count ?? 1
        let count = completions?.count ?? atOnce
        if count == 0 || atOnce == 0 {
            (count == 0 ? completions ?? parallelism : parallelism)?.remark(.start, Reason.start)
        }
        if count > 1 {
            draft.set("array.indices", .text("0-\(count - 1)", at: (completions ?? job).place))
            draft.set("array.atOnce", .bare("\(max(1, min(atOnce, count)))"))
            if completions == nil {
                parallelism?.remark(
                    .tasks,
                    "in Kubernetes the job is done when one pod succeeds; here all tasks must succeed"
                )
            }
        }
        if job["completionMode"]?.text == "Indexed" {
            draft.setVariable("JOB_COMPLETION_INDEX", count > 1 ? Draft.index : "0")
        }
        let perIndexLimit = job["backoffLimitPerIndex"]
        let limit = perIndexLimit ?? job["backoffLimit"]
        let retries = limit?.count ?? 6
        draft.retry(retries, at: limit?.place.line ?? 0, because: limit == nil ? "the Kubernetes default" : nil)
        if retries > 0 {
            draft.set("retries.backoff", .bare("10s"))
            draft.set("retries.maximumBackoff", .bare("6m"))
        }
        if count > 1, perIndexLimit == nil {
            let reason = "retries count for each task, and the other tasks continue when one has failed"
            draft.remark(limit?.place.line ?? 0, "backoffLimit", nil, reason)
        }
        if let deadline = job["activeDeadlineSeconds"], let seconds = deadline.count {
            draft.set("timeLimit", .seconds(seconds, at: deadline.place))
            draft.set("stop.atTimeLimit", .bare("true"))
            // The default of terminationGracePeriodSeconds.
            if !draft.has("stop.grace") { draft.set("stop.grace", .seconds(30)) }
            deadline.remark(
                count > 1 ? .limits : nil,
                "it applies to each attempt of each task, and excludes waiting time"
            )
        }
    }

    /// The `fieldRef` values that are known from the file alone, by `fieldPath`.
    private func fieldRefValues(root: Field, job: Field) -> [String: String] {
        var fieldRefValues: [String: String] = [:]
        fieldRefValues["metadata.namespace"] = root.node["metadata"]?["namespace"]?.scalar
        for kind in ["labels", "annotations"] {
            for (key, value) in job.node["template"]?["metadata"]?[kind]?.pairs ?? [] {
                fieldRefValues["metadata.\(kind)['\(key.text)']"] = value.scalar
            }
            fieldRefValues["metadata.\(kind)['batch.kubernetes.io/job-completion-index']"] = draft.variable(
                "JOB_COMPLETION_INDEX"
            )
        }
        // With a CronJob or `generateName`, Kubernetes generates the job's name, so the file does not contain it.
        if root.node["kind"]?.scalar == "Job", let name = root.node["metadata"]?["name"]?.scalar {
            for key in ["job-name", "batch.kubernetes.io/job-name"] {
                fieldRefValues["metadata.labels['\(key)']"] = name
            }
        }
        return fieldRefValues
    }

    private func readVariables(of container: Field, data: KubernetesData, fieldRefValues: [String: String]) {
        for entry in container["envFrom"]?.elements ?? [] { data.setVariables(from: entry) }
        for entry in container["env"]?.elements ?? [] {
            guard let name = entry["name"]?.text ?? entry.reportInvalid("a name and a value") else { continue }
            guard let source = entry["valueFrom"] else {
                draft.setVariable(name, expanded(entry["value"]?.text ?? "").text)
                continue
            }
            let path = source["fieldRef"]?["fieldPath"]?.text
            if let reference = source["secretKeyRef", "configMapKeyRef"] {
                data.setVariable(name, from: reference)
            } else if let value = path.flatMap({ fieldRefValues[$0] }) {
                draft.setVariable(name, value)
                source.markHandled()
            } else if path == "metadata.namespace" {
                draft.setVariable(name, "default")
                source.remark(nil, "the file names no namespace, so \(name) is 'default'")
            } else {
                source.remark(.variables, "\(name) is not set: there is no pod to take it from")
            }
        }
    }

    private func read(container: Field) {
        container["name"]?.markHandled()
        // In Kubernetes, a port without hostPort is only informational.
        for port in container["ports"]?.elements ?? [] where !draft.isService {
            port.remark(port["hostPort"] == nil ? nil : .ports, Reason.ports)
        }
        container["image"]?.copy(to: "image")
        container["workingDir"]?.copy(to: "workingDirectory")
        container["lifecycle"]?["stopSignal"]?.copy(to: "stop.signal")
        for key in ["add", "drop"] {
            for field in container["securityContext"]?["capabilities"]?[key]?.elements ?? [] {
                draft.appendCapability(field, under: key)
            }
        }
        if let field = container["imagePullPolicy"], let word = field.text, !draft.setPull(word, from: field) {
            let _: Bool? = field.reportInvalid("Always, IfNotPresent or Never")
        }
        draft.command = container["command"]?.texts.map(expanded).map(draft.word) ?? []
        draft.arguments = container["args"]?.texts.map(expanded).map(draft.word) ?? []
        let requests = container["resources"]?["requests"]
        let limits = container["resources"]?["limits"]
        if let field = requests?["cpu"] ?? limits?["cpu"], let count = field.quantity {
            draft.requireCPUs(count, at: field.place)
        }
        if let field = limits?["cpu"], let count = field.quantity {
            draft.set("resources.cpuLimit", .cpus(count, at: field.place))
        }
        if let field = limits?["memory"], let bytes = field.quantity {
            draft.set("resources.memory", .memory(bytes, at: field.place))
        }
        // As in Kubernetes, the request is used if there is one, and otherwise the limit.
        for case let field? in [limits, requests].map({ $0?["ephemeral-storage"] }) {
            if let bytes = field.quantity { draft.setDisk(bytes, at: field.place) }
        }
        limits?["ephemeral-storage"]?.remark(nil, "the limit is not enforced")
        for case let field? in [requests, limits].map({ $0?["nvidia.com/gpu", "amd.com/gpu"] }) {
            if let count = field.count { draft.set("resources.gpus", .bare("\(count)", at: field.place)) }
        }
        // HAMi, a GPU sharing plugin for Kubernetes, uses this resource for a share of a GPU's memory, in MiB.
        for case let field? in [requests, limits].map({ $0?["nvidia.com/gpumem"] }) {
            guard let mebibytes = field.count else { continue }
            let count = (limits?["nvidia.com/gpu"] ?? requests?["nvidia.com/gpu"])?.count ?? 1
            _ = draft.remove("resources.gpus")
            draft.set(
                "resources.gpus",
                .mapping([
                    ("count", .bare("\(count)", at: field.place)),
                    ("memory", .bare("\(mebibytes)MiB", at: field.place)), ("shared", .bare("true")),
                ])
            )
        }
    }

    private func read(pod: Field, container: Field) {
        if let policy = pod["restartPolicy"], policy.text == "Always", !draft.isService {
            policy.remark(.service, Reason.service)
        }
        if let field = pod["hostname"], let name = field.text { draft.setHostname(name, from: field) }
        if let field = pod["terminationGracePeriodSeconds"], let seconds = field.count {
            draft.setStopGrace(.seconds(seconds), from: field)
        }
        func identity(_ key: String) -> Int? {
            let podValue = pod["securityContext"]?[key]?.count
            return container["securityContext"]?[key]?.count ?? podValue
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
        for (index, entry) in (pod["imagePullSecrets"]?.elements ?? []).enumerated() {
            guard index == 0, let name = entry["name"]?.text else {
                entry.remark(nil, "a job has one login; this one is left out")
                continue
            }
            draft.setRegistryLogin(name, for: entry)
        }
    }

    /// Expands `$(NAME)` for the variables defined so far, and replaces `$$` with `$`.
    private func expanded(_ text: String) -> [TextSegment] {
        var segments = [TextSegment]()
        var result = ""
        var rest = text[...]
        while let character = rest.popFirst() {
            let name = character == "$" && rest.first == "(" ? rest.dropFirst().prefix(256).prefix { $0 != ")" } : ""
            if !name.isEmpty, rest.dropFirst(name.count + 1).first == ")" {
                if draft.secretVariables[String(name)] != nil {
                    draft.remark(
                        0,
                        "$(\(name))",
                        .secrets,
                        "secrets are not substituted; let a shell expand the variable"
                    )
                }
                if let value = draft.variable(String(name)) {
                    guard draft.count(value) else { break }
                    segments += [.text(result), value == Draft.index ? .text(value) : .value(value, of: String(name))]
                    result = ""
                } else {
                    result += "$(\(name))"
                }
                rest = rest.dropFirst(name.count + 2)
            } else {
                if character == "$", rest.first == "$" { rest.removeFirst() }
                result.append(character)
            }
        }
        return segments + [.text(result)]
    }
}
