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
        "PersistentVolumeClaim":
            "its class is left out; a volume is made only for a service of this file that mounts it",
    ]

    func read(_ documents: [Field]) {
        let kinds = documents.map { $0["kind"]?.text ?? "" }
        guard let position = kinds.firstIndex(where: { $0 == "Job" || $0 == "CronJob" }) else {
            let message =
                "only a Kubernetes Job or CronJob can be submitted, and this is '\(kinds[0].prefix(63))'"
                + (kinds.contains(where: ["Deployment", "StatefulSet", "DaemonSet"].contains)
                    ? "; use 'godwit service apply'" : "")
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
        for other in containers.dropFirst() {
            other.remark(.containers, "a job ends with one container, so this one does not run; make it a sidecar")
        }
        draft.stack = root.node["metadata"]?["namespace"]?.scalar.map(label) ?? "default"
        read(job: job)
        let referenced = KubernetesPod(draft: draft, root: root, spec: job, pod: pod, documents: documents)
            .read(main: container, beside: [])
        for (other, kind) in zip(documents, kinds) where other !== root {
            if !referenced.contains(ObjectIdentifier(other)) {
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
        draft.setRetries(
            retries,
            isDefault: limit == nil,
            at: limit?.position.line ?? 0,
            because: limit == nil ? "the Kubernetes default" : nil
        )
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
}
