import JobModel

/// Reads a `Deployment` or `DaemonSet` of Kubernetes with its `Service`, `Ingress` and `HorizontalPodAutoscaler`.
struct KubernetesService {
    private let draft: Draft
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
            UnsupportedKeys("paused", .start, "the update is not paused"),
            UnsupportedKeys(
                "preStop",
                .containers,
                "it does not run; an instance is signalled once its requests have finished"
            ),
        ]

    /// Prefixes of annotations that tools use for their own bookkeeping.
    private static let toolAnnotations = """
        kubectl.kubernetes.io/ meta.helm.sh/ helm.sh/ argocd.argoproj.io/ kustomize.toolkit.fluxcd.io/ kompose. \
        field.cattle.io/ cert-manager.io/ external-dns.alpha.kubernetes.io/ prometheus.io/ description \
        kubernetes.io/description kubernetes.io/change-cause kubernetes.io/ingress.class kubernetes.io/tls-acme
        """.fields

    init(draft: Draft, documents: [Field]) {
        self.draft = draft
        self.documents = documents
    }

    private func all(_ kinds: String...) -> [Field] { documents.filter { kinds.contains($0["kind"]?.text ?? "") } }
    private func name(of document: Field) -> String { document["metadata"]?["name"]?.text ?? "" }

    func read() {
        let workloads = all("Deployment", "DaemonSet")
        guard let root = draft.chooseService(among: workloads) else {
            if let job = all("Job", "CronJob").first { return draft.refuseAsJob("a Job or CronJob", at: job.position) }
            return draft.refuse(documents[0].position, "kind", "the file has no Deployment or DaemonSet; add one")
        }
        guard let spec = root["spec"], let pod = spec["template"]?["spec"],
            let containers = pod["containers"]?.elements,
            let container = containers.first
        else { return draft.refuse(root.position, "spec", "there is no container; add template.spec.containers") }
        for other in containers.dropFirst() { other.remark(.containers, RemarkText.containers) }
        root["apiVersion"]?.markHandled()
        draft.name = name(of: root)
        draft.project = "kubernetes/" + (root["metadata"]?["namespace"]?.text ?? "default")
        root["metadata"]?["labels"]?.copyAsLabels()
        draft.setInstances(spec["replicas"])
        if root["kind"]?.text == "DaemonSet" { draft.set("instances", .unquoted("everyNode")) }
        _ = KubernetesJob(draft: draft).read(pod: pod, container: container, of: root, job: spec, among: documents)

        let services = all("Service").filter { service in workloads.first { selects(service, $0) } === root }
        if let service = services.first { read(service: service, container: container) }
        for other in services.dropFirst() {
            other.remark(.network, "the instances have one name; this Service is left out")
        }
        for port in container["ports"]?.elements ?? [] { read(containerPort: port) }
        readProbes(of: container)
        readUpdates(spec)
        let matchedServices = all("Service").filter { service in workloads.contains { selects(service, $0) } }
        for ingress in all("Ingress") { read(ingress: ingress, ownService: services.first, among: matchedServices) }
        let scalers = all("HorizontalPodAutoscaler").filter { scaler in workloads.contains { scales(scaler, $0) } }
        if let scaler = scalers.first(where: { scales($0, root) }) { read(scaler: scaler) }
        remarkOnDocuments(except: workloads + matchedServices + all("Ingress") + scalers)
        draft.remarkOnVariables(beginningWith: ["KUBERNETES_"])
        root.remarkOnUnreadFields(Self.unsupportedKeys)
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

    private func finish(_ document: Field) {
        document["apiVersion"]?.markHandled()
        _ = name(of: document)
        document.remarkOnUnreadFields(Self.unsupportedKeys)
    }

    // MARK: Ports

    private func selects(_ service: Field, _ workload: Field) -> Bool {
        let labels = workload.node["spec"]?["template"]?["metadata"]?["labels"]
        let wanted = service.node["spec"]?["selector"]?.pairs ?? []
        return !wanted.isEmpty && wanted.allSatisfy { labels?[$0.key.text]?.scalar == $0.value.scalar }
    }

    /// Resolves a port that is given as a number or as the name of a container port.
    private func port(_ field: Field?, of container: Field) -> Int? {
        guard let text = field?.text else { return nil }
        let named = container["ports"]?.elements.first { $0.node["name"]?.scalar == text }
        return nonNegativeInteger(text) ?? named?.node["containerPort"]?.scalar.flatMap(nonNegativeInteger)
    }

    private func backends(of ingress: Field) -> [Field] {
        (ingress["spec"]?["rules"]?.elements ?? []).flatMap { $0["http"]?["paths"]?.elements ?? [] }
            .compactMap { $0["backend"]?["service"] }
    }

    private func isTarget(_ entry: Field, of backend: Field) -> Bool {
        let wanted = backend.node["port"]
        return wanted?["number"].map { $0.scalar == entry.node["port"]?.scalar }
            ?? (wanted?["name"]?.scalar == entry.node["name"]?.scalar)
    }

    private func read(service: Field, container: Field) {
        // Other programs know the instances by the name of the Service.
        draft.name = name(of: service)
        let type = service["spec"]?["type"]?.text ?? "ClusterIP"
        let ingressBackends = all("Ingress").flatMap(backends).filter { $0.node["name"]?.scalar == draft.name }
        let entries = service["spec"]?["ports"]?.elements ?? []
        let routedPorts = entries.filter { entry in ingressBackends.contains { isTarget(entry, of: $0) } }
        for entry in routedPorts + entries.filter({ entry in !routedPorts.contains { $0 === entry } }) {
            guard entry["protocol"]?.text ?? "TCP" == "TCP", let servicePort = entry["port"]?.count,
                let targetPort = port(entry["targetPort"] ?? entry["port"], of: container)
            else {
                entry.remark(.ports, "only TCP ports that the container has are routed; this one is left out")
                continue
            }
            let isServicePort = draft.claimPort(targetPort, at: entry.position)
            let isRouted = routedPorts.contains { $0 === entry }
            let publishedPort = type == "LoadBalancer" ? servicePort : entry["nodePort"]?.count
            if !isServicePort, isRouted || publishedPort != nil {
                entry.remark(.ports, RemarkText.onePort)
            } else if let publishedPort {
                draft.route(tcp: publishedPort, for: entry)
            } else if type == "NodePort" {
                entry.remark(.ports, "no port is chosen; add nodePort")
            }
            if targetPort != servicePort {
                let isInternal = !isRouted && publishedPort == nil
                entry.remark(
                    isInternal ? .ports : nil,
                    "inside the cluster, connect to port \(targetPort) instead of \(servicePort)"
                )
            }
            entry.markHandled()
        }
        if type == "LoadBalancer" {
            readAnnotations(of: service)
            if let ranges = service["spec"]?["loadBalancerSourceRanges"], case let all = ranges.texts, !all.isEmpty,
                !all.contains("0.0.0.0/0")
            {
                draft.omit(accessRule: ranges)
            }
        } else if !routedPorts.isEmpty {
            // Some ingress controllers also take their settings from the Service.
            readAnnotations(of: service)
        }
        if let affinity = service["spec"]?["sessionAffinity"], affinity.text != "None" {
            affinity.remark(.network, "a client's connections may reach different instances")
        }
        finish(service)
    }

    private func read(containerPort entry: Field) {
        defer { entry.markHandled() }
        let isServicePort =
            entry["protocol"]?.text ?? "TCP" == "TCP"
            && entry["containerPort"]?.count.map { draft.claimPort($0) } == true
        guard let publishedPort = entry["hostPort"]?.count else { return }
        if let address = entry["hostIP"], !["", "0.0.0.0"].contains(address.text) {
            draft.omit(accessRule: address)
        }
        if isServicePort {
            draft.route(tcp: publishedPort, for: entry)
        } else {
            entry.remark(.ports, RemarkText.onePort)
        }
    }

    /// Treats every annotation outside `toolAnnotations` as a proxy setting.
    private func readAnnotations(of document: Field, appliesToService: Bool = true) {
        for entry in document["metadata"]?["annotations"]?.entries ?? [] {
            if entry.key == "kubernetes.io/ingress.class", Draft.namesPrivateNetwork(entry.node.scalar) {
                draft.omit(accessRule: entry, appliesToService: appliesToService)
            } else if Self.toolAnnotations.contains(where: entry.key.hasPrefix) {
                entry.remark(nil, RemarkText.bookkeeping)
            } else {
                draft.omit(proxySetting: entry, named: entry.key, appliesToService: appliesToService)
            }
        }
    }

    /// Adds the routes of an Ingress that lead to this service.
    ///
    /// The whole Ingress is read, so that all services of the file produce the same remarks on it.
    private func read(ingress: Field, ownService: Field?, among matchedServices: [Field]) {
        let appliesToService =
            ownService != nil && backends(of: ingress).contains { $0.node["name"]?.scalar == draft.name }
        readAnnotations(of: ingress, appliesToService: appliesToService)
        if let kind = ingress["spec"]?["ingressClassName"], Draft.namesPrivateNetwork(kind.node.scalar) {
            draft.omit(accessRule: kind, appliesToService: appliesToService)
        }
        var secrets: [String: String] = [:]
        for tls in ingress["spec"]?["tls"]?.elements ?? [] {
            guard let name = tls["secretName"]?.text else {
                tls.remark(.ports, "there is no HTTPS without secretName; convert the file and add tls: cluster")
                continue
            }
            let secret = draft.secret(name, holding: "tls.crt and tls.key in one file", for: tls)
            let hosts = tls["hosts"]?.texts ?? []
            for host in hosts.isEmpty ? ["*"] : hosts { secrets[host.lowercased()] = secret }
            draft.remark(tls.line, tls.path, nil, "plain HTTP is served too, without a redirect")
        }
        for rule in ingress["spec"]?["rules"]?.elements ?? [] {
            let host = rule["host"]?.text?.lowercased() ?? ""
            let certificate = secrets[host] ?? secrets["*" + host.drop { $0 != "." }] ?? secrets["*"]
            for entry in rule["http"]?["paths"]?.elements ?? [] {
                let backend = entry["backend"]?["service"]
                let target = backend?["name"]?.text
                let path = entry["path"]?.text ?? "/"
                backend?.markHandled()
                if let type = entry["pathType"], type.text == "Exact" {
                    type.remark(.ports, "paths below it are routed too")
                }
                guard let backend, let service = matchedServices.first(where: { name(of: $0) == target }) else {
                    entry.remark(.ports, "its Service is not in this file, so it has no route")
                    continue
                }
                guard service === ownService else { continue }
                let entries = service["spec"]?["ports"]?.elements ?? []
                let routedPorts = entries.filter { entry in
                    all("Ingress").flatMap(backends).contains {
                        $0.node["name"]?.scalar == target && isTarget(entry, of: $0)
                    }
                }
                guard let first = routedPorts.first, isTarget(first, of: backend) else {
                    entry.remark(.ports, RemarkText.onePort)
                    continue
                }
                draft.route(host: host, path: path, certificate: certificate, for: entry)
            }
        }
        finish(ingress)
    }

    // MARK: Checks, updates and scaling

    private func readProbes(of container: Field) {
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
            guard draft.setProbe(key, probe, port: port(target, of: container), for: field) else { continue }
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

    private func readUpdates(_ spec: Field) {
        for (key, path) in [("minReadySeconds", "readyFor"), ("progressDeadlineSeconds", "progressTimeout")] {
            guard let field = spec[key], let count = field.count, count > 0 else { continue }
            draft.set("update.\(path)", .seconds(min(count, 86400), at: field.position))
        }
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
