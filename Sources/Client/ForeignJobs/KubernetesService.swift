import JobModel

/// Reads a `Deployment`, `StatefulSet` or `DaemonSet` with its `Service`, `Ingress` and `HorizontalPodAutoscaler`.
struct KubernetesService {
    let draft: Draft
    private let documents: [Field]

    private static let unsupportedKeys =
        KubernetesJob.unsupportedKeys + [
            UnsupportedKeys(
                "revisionHistoryLimit labels ingressClassName successThreshold",
                nil,
                RemarkText.bookkeeping
            ),
            UnsupportedKeys("ipFamilies ipFamilyPolicy clusterIP clusterIPs behavior", nil, RemarkText.foreignName),
            UnsupportedKeys(
                "dnsPolicy enableServiceLinks externalTrafficPolicy internalTrafficPolicy",
                nil,
                RemarkText.ownAddress
            ),
            UnsupportedKeys(
                "hostNetwork externalIPs loadBalancerIP loadBalancerSourceRanges",
                .network,
                RemarkText.ownAddress
            ),
            UnsupportedKeys("hostAliases dnsConfig subdomain", .network, RemarkText.ownNames),
            UnsupportedKeys("podManagementPolicy", nil, "new instances start at the same time"),
            UnsupportedKeys(
                "persistentVolumeClaimRetentionPolicy",
                nil,
                "only 'godwit volume remove' deletes a volume"
            ),
            UnsupportedKeys("publishNotReadyAddresses", .network, "a name leads only to ready instances"),
            UnsupportedKeys("paused", .start, "the update is not paused"),
            UnsupportedKeys(
                "preStop",
                .containers,
                "it does not run; an instance is signalled once its requests have finished"
            ),
        ]

    init(draft: Draft, documents: [Field]) {
        self.draft = draft
        self.documents = documents
    }

    func all(_ kinds: String...) -> [Field] { documents.filter { kinds.contains($0["kind"]?.text ?? "") } }
    func name(of document: Field) -> String { document["metadata"]?["name"]?.text ?? "" }

    func read() {
        let workloads = all("Deployment", "StatefulSet", "DaemonSet")
        guard let root = draft.chooseService(among: workloads) else {
            if let job = all("Job", "CronJob").first { return draft.refuseAsJob("a Job or CronJob", at: job.position) }
            let message = "the file has no Deployment, StatefulSet or DaemonSet; add one"
            return draft.refuse(documents[0].position, "kind", message)
        }
        guard let spec = root["spec"], let pod = spec["template"]?["spec"],
            let containers = pod["containers"]?.elements, let first = containers.first
        else { return draft.refuse(root.position, "spec", "there is no container; add template.spec.containers") }
        let preferred = spec.node["template"]?["metadata"]?["annotations"]?["kubectl.kubernetes.io/default-container"]
        let container = containers.first { $0.node["name"]?.scalar == preferred?.scalar } ?? first
        root["apiVersion"]?.markHandled()
        readNamespace(of: root)
        let services = all("Service").filter { service in workloads.first { selects(service, $0) } === root }
        // Other programs know the instances by the name of the Service. A StatefulSet's name is part of its volumes'.
        let isStateful = root["kind"]?.text == "StatefulSet"
        let ownName = name(of: root)
        draft.name = isStateful ? ownName : services.first.map(name) ?? ownName
        root["metadata"]?["labels"]?.copyAsLabels()
        draft.setInstances(spec["replicas"])
        if root["kind"]?.text == "DaemonSet" { draft.set("instances", .unquoted("everyNode")) }
        let others = containers.filter { $0 !== container }
        let reader = KubernetesPod(draft: draft, root: root, spec: spec, pod: pod, documents: documents)
        reader.read(main: container, beside: others)
        if draft.extraContainers.isEmpty, draft.mounts.isEmpty {
            pod["securityContext"]?["fsGroup"]?.remark(nil, "a new volume belongs to the container's user")
        }

        let ports = ([container] + others + reader.nativeSidecars).flatMap { $0["ports"]?.elements ?? [] }
        readRoutes(of: root, services: services, ports: ports, among: workloads)
        readProbes(of: container, ports: ports)
        if isStateful { readStatefulSet(spec, named: ownName) } else { readUpdates(spec) }
        readUpdateTimes(spec)
        let matchedServices = all("Service").filter { service in workloads.contains { selects(service, $0) } }
        let scalers = all("HorizontalPodAutoscaler").filter { scaler in workloads.contains { scales(scaler, $0) } }
        if let scaler = scalers.first(where: { scales($0, root) }) { read(scaler: scaler) }
        remarkOnDocuments(except: workloads + matchedServices + all("Ingress") + scalers)
        let links = all("Service").map { name(of: $0).uppercased().replacing("-", with: "_") + "_SERVICE_" }
        draft.remarkOnVariables(beginningWith: ["KUBERNETES_"] + links)
        root.remarkOnUnreadFields(Self.unsupportedKeys)
    }

    /// Makes the namespace the stack, which is what lets `NAME.NAMESPACE.svc.cluster.local` resolve.
    private func readNamespace(of root: Field) {
        let written = documents.compactMap { $0.node["metadata"]?["namespace"] }.filter { !$0.isNull }
        let namespace = draft.submitter.stackName ?? written.first?.scalar ?? "default"
        if let other = written.first(where: { $0.scalar != namespace }) {
            let remedy = draft.submitter.stackName == nil ? "give each a file of its own" : "remove it, or --stack"
            let message = "a file is one stack, and this is not its namespace '\(namespace.prefix(63))'; \(remedy)"
            draft.refuse(other.position, "metadata.namespace", message)
        }
        root["metadata"]?["namespace"]?.markHandled()
        draft.stack = label(from: namespace)
        // A workload without a namespace has had this project since before stacks.
        draft.project =
            "kubernetes/" + (root.node["metadata"]?["namespace"]?.scalar ?? draft.submitter.stackName ?? "default")
    }

    private func remarkOnDocuments(except read: [Field]) {
        for document in documents where !read.contains(where: { $0 === document }) {
            let kind = document["kind"]?.text ?? ""
            if let note = KubernetesJob.notesByKind[kind] {
                draft.remark(document.position.line, kind, nil, note)
            } else if kind != "ConfigMap" {
                let difference: Difference? = kind == "Namespace" ? nil : .documents
                draft.remark(
                    document.position.line,
                    kind,
                    difference,
                    "it is not part of a service here, and is left out"
                )
            }
        }
    }

    func finish(_ document: Field) {
        document["apiVersion"]?.markHandled()
        _ = name(of: document)
        document["metadata"]?["namespace"]?.markHandled()
        document.remarkOnUnreadFields(Self.unsupportedKeys)
    }

    // MARK: Checks, updates and scaling

    private func readProbes(of container: Field, ports: [Field]) {
        var startPeriod = 0
        if let startup = container["startupProbe"] {
            startPeriod =
                (startup["initialDelaySeconds"]?.count ?? 0) + (startup["periodSeconds"]?.count ?? 10)
                * (startup["failureThreshold"]?.count ?? 3)
            startup.remark(nil, "it is not run; failures of the other checks are ignored for at least as long")
        }
        for case let (key, field?) in [
            ("health", container["readinessProbe"]), ("liveness", container["livenessProbe"]),
        ] {
            let (probe, target): (HealthCheck.Probe, Field?)
            if let http = field["httpGet"], http["scheme"]?.text ?? "HTTP" == "HTTP" {
                probe = .http(path: http["path"]?.text ?? "/")
                target = http["port"]
            } else if let socket = field["tcpSocket"] {
                probe = .tcp
                target = socket["port"]
            } else if let command = field["exec"]?["command"] {
                probe = .command(command.texts)
                target = nil
            } else {
                field.remark(.health, RemarkText.probes)
                continue
            }
            guard draft.setProbe(key, probe, port: port(target, among: ports), for: field) else { continue }
            read(headers: field["httpGet"]?["httpHeaders"]?.elements ?? [], of: key)
            draft.setProbeTiming(
                key,
                interval: .seconds(field["periodSeconds"]?.count ?? 10),
                timeout: field["timeoutSeconds"]?.count.map { .seconds($0) },
                failures: field["failureThreshold"]?.count,
                startPeriod: .seconds(min(86400, startPeriod + (field["initialDelaySeconds"]?.count ?? 0)))
            )
        }
    }

    private func read(headers: [Field], of check: String) {
        var pairs: [(String, DocumentNode)] = []
        for header in headers {
            guard let name = header["name"]?.text, let value = header["value"]?.text else { continue }
            if ["host", "accept", "user-agent", "x-forwarded-proto"].contains(name.lowercased()) {
                pairs.append((name, .text(value, at: header.position)))
            } else {
                header.remark(.unknown, "it may be secret, and is not sent; convert the file and add \(check).headers")
            }
        }
        if !pairs.isEmpty { draft.set("\(check).headers", .mapping(pairs)) }
    }

    private func readUpdateTimes(_ spec: Field) {
        for (key, path) in [("minReadySeconds", "readyFor"), ("progressDeadlineSeconds", "progressTimeout")] {
            guard let field = spec[key], let count = field.count, count > 0 else { continue }
            draft.set("update.\(path)", .seconds(min(count, 86400), at: field.position))
        }
    }

    private func readStatefulSet(_ spec: Field, named name: String) {
        let replicas = spec["replicas"]?.count ?? 1
        let governing = spec["serviceName"]?.text ?? ""
        // The members of a replicated database find each other by these names, which scripts often put together.
        if replicas > 1 || documents.contains(where: { $0.node.jsonText.contains("\(name)-0.\(governing)") }) {
            let reason = "an instance has no DNS name of its own, such as \(name.prefix(63))-0.\(governing.prefix(63))"
            draft.remark(spec.line, spec.path, .network, reason)
        }
        if !draft.containers.flatMap(\.volumes).contains(where: \.isPerInstance) {
            draft.setUpdatePolicy(surge: 0, unavailable: 1, because: "as in a StatefulSet")
        }
        guard let strategy = spec["updateStrategy"] else { return }
        let isPartitioned = strategy["rollingUpdate"]?["partition"]?.count ?? 0 > 0
        strategy.markHandled()
        if strategy["type"]?.text == "OnDelete" || isPartitioned {
            strategy.remark(.service, "an update replaces all instances, one at a time")
        }
    }

    private func readUpdates(_ spec: Field) {
        guard let strategy = spec["strategy", "updateStrategy"] else { return }
        let replicas = spec["replicas"]?.count ?? 1
        switch strategy["type"]?.text ?? "RollingUpdate" {
        case "Recreate":
            draft.setUpdatePolicy(surge: 0, unavailable: replicas)
            if replicas > 1 { strategy.remark(.service, "a new instance may start before all old ones have stopped") }
        case "RollingUpdate":
            guard let rolling = strategy["rollingUpdate"] else { return }
            func count(_ key: String, _ rule: FloatingPointRoundingRule) -> Int {
                let text = rolling[key]?.text ?? "25%"
                guard text.hasSuffix("%"), let part = nonNegativeInteger(String(text.dropLast())) else {
                    return rolling[key]?.count ?? 0
                }
                return Int(saturating: (Double(replicas) * Double(part) / 100).rounded(rule))
            }
            draft.setUpdatePolicy(surge: count("maxSurge", .up), unavailable: count("maxUnavailable", .down))
        default: strategy.remark(.service, RemarkText.updates)
        }
    }

    private func scales(_ scaler: Field, _ workload: Field) -> Bool {
        scaler.node["spec"]?["scaleTargetRef"]?["name"]?.scalar == name(of: workload)
    }

    private func read(scaler: Field) {
        guard let spec = scaler["spec"] else { return }
        spec["scaleTargetRef"]?.markHandled()
        let bounds = [("min", spec["minReplicas"]), ("max", spec["maxReplicas"])]
        draft.set("instances", .mapping(bounds.map { ($0, .unquoted("\($1?.count ?? 1)", at: ($1 ?? spec).position)) }))
        var percent = spec["targetCPUUtilizationPercentage"]?.count
        for metric in spec["metrics"]?.elements ?? [] {
            if metric["resource"]?["name"]?.text == "cpu",
                let value = metric["resource"]?["target"]?["averageUtilization"]
            {
                percent = value.count
                metric.markHandled()
            } else {
                metric.remark(.limits, "only CPU utilization is supported")
            }
        }
        draft.set("objective.cpu", .unquoted((Double(min(max(percent ?? 80, 5), 100)) / 100).documentText))
        finish(scaler)
    }
}
