import JobModel

/// Reads a `Job` or `CronJob` of Kubernetes (batch/v1).
struct KubernetesJob {
    let draft: Draft

    static let unsupportedKeys = [
        UnsupportedKeys(
            """
            annotations creationTimestamp uid resourceVersion generation selfLink managedFields ownerReferences \
            finalizers status selector manualSelector ttlSecondsAfterFinished successfulJobsHistoryLimit \
            failedJobsHistoryLimit terminationMessagePath terminationMessagePolicy template.metadata \
            jobTemplate.metadata podReplacementPolicy
            """,
            nil,
            RemarkText.bookkeeping
        ),
        UnsupportedKeys("namespace tolerations schedulerName", nil, RemarkText.foreignName),
        UnsupportedKeys("priorityClassName priority preemptionPolicy", nil, RemarkText.order),
        UnsupportedKeys("requests.memory", nil, "memory is reserved only up to its limit"),
        UnsupportedKeys("dnsPolicy hostNetwork enableServiceLinks", nil, RemarkText.network),
        UnsupportedKeys("hostAliases dnsConfig subdomain", .network, RemarkText.network),
        UnsupportedKeys(
            "serviceAccountName serviceAccount automountServiceAccountToken",
            .secrets,
            "the container gets no token, and there is no Kubernetes API"
        ),
        UnsupportedKeys("initContainers", .containers, RemarkText.containers),
        UnsupportedKeys("affinity topologySpreadConstraints nodeName", .placement, RemarkText.placement),
        UnsupportedKeys("livenessProbe startupProbe", .health, RemarkText.health),
        UnsupportedKeys("readinessProbe", nil, RemarkText.health),
        UnsupportedKeys("suspend", .start, "the job is not held; hold it with 'godwit job hold'"),
        UnsupportedKeys(
            "podFailurePolicy successPolicy maxFailedIndexes",
            .retries,
            "all failures are treated the same"
        ),
        UnsupportedKeys("postStart preStop", .containers, "lifecycle hooks are not run"),
        UnsupportedKeys(
            "runAsNonRoot allowPrivilegeEscalation readOnlyRootFilesystem seccompProfile",
            nil,
            RemarkText.privileges
        ),
        UnsupportedKeys(
            "privileged fsGroup supplementalGroups hostPID hostIPC runtimeClassName",
            .privileges,
            RemarkText.privileges
        ),
        UnsupportedKeys("sysctls", .limits, RemarkText.limits),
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
            return draft.refuse(documents[0]["kind"]?.position ?? .wholeFile, "kind", message)
        }
        let root = documents[position]
        if let version = root["apiVersion"], version.text?.hasPrefix("batch/") == false {
            version.remark(.unknown, "the file is read as batch/v1")
        }
        draft.name = root["metadata"]?["name", "generateName"]?.text ?? ""
        root["metadata"]?["labels"]?.copyAsLabels()
        var job = root["spec"]
        if kinds[position] == "CronJob", let cronSpec = job {
            readSchedule(cronSpec)
            job = cronSpec["jobTemplate"]?["spec"]
        }
        guard let job, let pod = job["template"]?["spec"], let containers = pod["containers"]?.elements,
            let container = containers.first
        else { return draft.refuse(root.position, "spec", "the job has no container; add template.spec.containers") }
        for other in containers.dropFirst() { other.remark(.containers, RemarkText.containers) }
        read(job: job)
        let data = read(pod: pod, container: container, of: root, job: job, among: documents)
        for (other, kind) in zip(documents, kinds) where other !== root {
            if !data.referencedDocuments.contains(ObjectIdentifier(other)) {
                draft.remark(
                    other.position.line,
                    kind,
                    .documents,
                    "only the first job and the data that it names are read"
                )
            } else if let note = Self.notesByKind[kind] {
                draft.remark(other.position.line, kind, nil, note)
            }
        }
        draft.remarkOnVariables(beginningWith: ["KUBERNETES_"])
        draft.remark(0, "", nil, RemarkText.network + "; Kubernetes Services do not resolve")
        root.remarkOnUnreadFields(Self.unsupportedKeys)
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

    private func readSchedule(_ cronSpec: Field) {
        guard let when = cronSpec["schedule"], when.text != nil else {
            return draft.refuse(cronSpec.position, "spec.schedule", "a CronJob needs a schedule; add one")
        }
        cronSpec["timeZone"]?.copy(to: "schedule.zone")
        CronDialect.kubernetes.read(when, into: draft)
        let policy = cronSpec["concurrencyPolicy"]
        let overlap = ["Allow": "allow", "Forbid": "skip", "Replace": "replace"][policy?.text ?? "Allow"]
        if let overlap = overlap ?? policy?.reportInvalid("Allow, Forbid or Replace") {
            draft.set("schedule.overlap", .unquoted(overlap), because: policy == nil ? "the Kubernetes default" : nil)
        }
        if let startingDeadline = cronSpec["startingDeadlineSeconds"], let seconds = startingDeadline.count {
            draft.set("schedule.missed", .unquoted("skip"))
            draft.set("schedule.missedAfter", .seconds(max(1, seconds), at: startingDeadline.position))
        }
    }

    private func read(job: Field) {
        let completions = job["completions"]
        let parallelism = job["parallelism"]
        let atOnce = parallelism?.count ?? 1
        let count = completions?.count ?? atOnce
        if count == 0 || atOnce == 0 {
            (count == 0 ? completions ?? parallelism : parallelism)?.remark(.start, RemarkText.start)
        }
        if count > 1 {
            draft.set("array.indices", .text("0-\(count - 1)", at: (completions ?? job).position))
            draft.set("array.atOnce", .unquoted("\(max(1, min(atOnce, count)))"))
            if completions == nil {
                parallelism?.remark(
                    .tasks,
                    "in Kubernetes the job is done when one pod succeeds; here all tasks must succeed"
                )
            }
        }
        if job["completionMode"]?.text == "Indexed" {
            draft.setVariable("JOB_COMPLETION_INDEX", count > 1 ? Draft.taskIndexPlaceholder : "0")
        }
        let perIndexLimit = job["backoffLimitPerIndex"]
        let limit = perIndexLimit ?? job["backoffLimit"]
        let retries = limit?.count ?? 6
        draft.setRetries(retries, at: limit?.position.line ?? 0, because: limit == nil ? "the Kubernetes default" : nil)
        if retries > 0 {
            draft.set("retries.backoff", .unquoted("10s"))
            draft.set("retries.maximumBackoff", .unquoted("6m"))
        }
        if count > 1, perIndexLimit == nil {
            let reason = "retries count for each task, and the other tasks continue when one has failed"
            draft.remark(limit?.position.line ?? 0, "backoffLimit", nil, reason)
        }
        if let deadline = job["activeDeadlineSeconds"], let seconds = deadline.count {
            draft.set("timeLimit", .seconds(seconds, at: deadline.position))
            draft.set("stop.atTimeLimit", .unquoted("true"))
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
            port.remark(port["hostPort"] == nil ? nil : .ports, RemarkText.ports)
        }
        container["image"]?.copy(to: "image")
        container["workingDir"]?.copy(to: "workingDirectory")
        container["lifecycle"]?["stopSignal"]?.copy(to: "stop.signal")
        for key in ["add", "drop"] {
            for field in container["securityContext"]?["capabilities"]?[key]?.elements ?? [] {
                draft.appendCapability(field, under: key)
            }
        }
        if let field = container["imagePullPolicy"], let word = field.text, !draft.setPullPolicy(word, from: field) {
            let _: Bool? = field.reportInvalid("Always, IfNotPresent or Never")
        }
        draft.command = container["command"]?.texts.map(expanded).map(draft.word) ?? []
        draft.arguments = container["args"]?.texts.map(expanded).map(draft.word) ?? []
        let requests = container["resources"]?["requests"]
        let limits = container["resources"]?["limits"]
        if let field = requests?["cpu"] ?? limits?["cpu"], let count = field.quantity {
            draft.requireCPUs(count, at: field.position)
        }
        if let field = limits?["cpu"], let count = field.quantity {
            draft.set("resources.cpuLimit", .cpus(count, at: field.position))
        }
        if let field = limits?["memory"], let bytes = field.quantity {
            draft.set("resources.memory", .memory(bytes, at: field.position))
        }
        // As in Kubernetes, the request is used if there is one, and otherwise the limit.
        for case let field? in [limits, requests].map({ $0?["ephemeral-storage"] }) {
            if let bytes = field.quantity { draft.setDisk(bytes, at: field.position) }
        }
        limits?["ephemeral-storage"]?.remark(nil, "the limit is not enforced")
        for case let field? in [requests, limits].map({ $0?["nvidia.com/gpu", "amd.com/gpu"] }) {
            if let count = field.count { draft.set("resources.gpus", .unquoted("\(count)", at: field.position)) }
        }
        // HAMi, a GPU sharing plugin for Kubernetes, uses this resource for a share of a GPU's memory, in MiB.
        for case let field? in [requests, limits].map({ $0?["nvidia.com/gpumem"] }) {
            guard let mebibytes = field.count else { continue }
            let count = (limits?["nvidia.com/gpu"] ?? requests?["nvidia.com/gpu"])?.count ?? 1
            _ = draft.remove("resources.gpus")
            draft.set(
                "resources.gpus",
                .mapping([
                    ("count", .unquoted("\(count)", at: field.position)),
                    ("memory", .unquoted("\(mebibytes)MiB", at: field.position)), ("shared", .unquoted("true")),
                ])
            )
        }
    }

    private func read(pod: Field, container: Field) {
        if let policy = pod["restartPolicy"], policy.text == "Always", !draft.isService {
            policy.remark(.service, RemarkText.service)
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
            draft.remark(pod.position.line, "runAsGroup", .privileges, "a group is set only with a user; add runAsUser")
        }
        var labels: [(String, DocumentNode)] = []
        for entry in pod["nodeSelector"]?.entries ?? [] {
            guard let text = entry.text, !(entry.key.hasSuffix("kubernetes.io/os") && text == "linux") else { continue }
            labels.append((entry.key, .text(text, at: entry.position)))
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
                    guard draft.countExpansion(value) else { break }
                    segments += [
                        .text(result),
                        value == Draft.taskIndexPlaceholder ? .text(value) : .value(value, of: String(name)),
                    ]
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
