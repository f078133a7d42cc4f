import JobModel

/// Reads the pod of a Kubernetes job or service, with its init containers and sidecars.
struct KubernetesPod {
    let draft: Draft
    let root: Field
    /// The spec that contains the pod template.
    let spec: Field
    let pod: Field
    let documents: [Field]

    private static let unsupportedKeysOfOtherContainers =
        KubernetesJob.unsupportedKeys + [
            UnsupportedKeys("startupProbe livenessProbe readinessProbe", .health, "only the main container is checked"),
            UnsupportedKeys("imagePullPolicy stopSignal", nil, "it is set for the main container only"),
        ]

    /// The init containers that keep running.
    var nativeSidecars: [Field] { initContainers.filter(Self.keepsRunning) }

    private var initContainers: [Field] { pod["initContainers"]?.elements ?? [] }

    private static func keepsRunning(_ container: Field) -> Bool { container.node["restartPolicy"]?.scalar == "Always" }

    /// Reads the pod, and returns the documents that it refers to; `others` become sidecars.
    @discardableResult
    func read(main: Field, beside others: [Field]) -> Set<ObjectIdentifier> {
        let initial = initContainers
        let extra = Array((initial + others).prefix(2 * ExtraContainer.limit))
        let volumes = volumes(mountedBy: [main] + extra)
        var referenced: Set<ObjectIdentifier> = []
        func read(_ container: Field, into own: Draft) {
            let data = KubernetesData(draft: own, documents: documents)
            KubernetesContainer(draft: own, pod: pod).read(container, data: data, fieldRefValues: fieldRefValues())
            data.read(mounts: container["volumeMounts"]?.elements ?? [], of: volumes)
            referenced.formUnion(data.referencedDocuments)
        }
        read(main, into: draft)
        readSettings(ofMain: main)
        readSettings()
        for other in (initial + others).dropFirst(extra.count) { other.remark(.containers, RemarkText.containers) }
        for (index, container) in extra.enumerated() {
            let role = index < initial.count ? role(at: index, in: initial) : .sidecar
            let own = draft.addContainer(
                named: container.node["name"]?.scalar ?? "",
                role: role,
                at: container.position
            )
            if let value = draft.variable("JOB_COMPLETION_INDEX") { own.setVariable("JOB_COMPLETION_INDEX", value) }
            let field = container.transferred(to: own)
            read(field, into: own)
            compareCapabilities(of: field, with: main)
            // These are read for the whole pod.
            for key in ["resources", "restartPolicy"] + (draft.isService ? ["ports"] : []) { field[key]?.markHandled() }
            field.remarkOnUnreadFields(Self.unsupportedKeysOfOtherContainers)
            own.remarkOnVariables(beginningWith: ["KUBERNETES_"])
        }
        readResources(of: [main] + others + nativeSidecars, after: initial.filter { !Self.keepsRunning($0) })
        return referenced
    }

    private func role(at index: Int, in initial: [Field]) -> DraftContainer.Role {
        guard Self.keepsRunning(initial[index]) else { return .initial }
        guard !initial[index...].allSatisfy(Self.keepsRunning) else { return .sidecar }
        if !initial[..<index].allSatisfy(Self.keepsRunning) {
            let reason = "it starts before all init containers, also those above it"
            draft.remark(initial[index].line, initial[index].path, .containers, reason)
        }
        return .sidecarBeforeInit
    }

    private func volumes(mountedBy containers: [Field]) -> KubernetesData.PodVolumes {
        var volumes = KubernetesData.PodVolumes()
        var users: [String: Set<Int>] = [:]
        var parts: [String: Set<String>] = [:]
        for (index, container) in containers.enumerated() {
            for mount in (container["volumeMounts"]?.elements ?? []).map(\.node) {
                let name = mount["name"]?.scalar ?? ""
                users[name, default: []].insert(index)
                parts[name, default: []].insert(absolute(mount["subPath"]?.scalar ?? "", from: "/"))
            }
        }
        volumes.sharedParts = parts.filter { users[$0.key]?.count ?? 0 > 1 }
        for volume in pod["volumes"]?.elements ?? [] {
            let name = volume["name"]?.text ?? ""
            if volumes.named[name] == nil { volumes.named[name] = volume }
            if users[name] == nil { volume.remark(nil, "no container mounts it, and it is left out") }
        }
        for template in draft.isService ? spec["volumeClaimTemplates"]?.elements ?? [] : [] {
            volumes.templates[template.node["metadata"]?["name"]?.scalar ?? ""] = template
            template.markHandled()
            if KubernetesData.hasContent(template) { template.remark(.volumes, "a new instance's volume is empty") }
        }
        return volumes
    }

    /// The `fieldRef` values that are known from the file alone, by `fieldPath`.
    private func fieldRefValues() -> [String: String] {
        var fieldRefValues: [String: String] = [:]
        fieldRefValues["metadata.namespace"] =
            root.node["metadata"]?["namespace"]?.scalar ?? (draft.isService ? draft.stack : nil)
        for kind in ["labels", "annotations"] {
            for (key, value) in spec.node["template"]?["metadata"]?[kind]?.pairs ?? [] {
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

    // MARK: What the containers share

    private func readSettings(ofMain container: Field) {
        container["lifecycle"]?["stopSignal"]?.copy(to: "stop.signal")
        for key in ["add", "drop"] {
            for field in container["securityContext"]?["capabilities"]?[key]?.elements ?? [] {
                draft.appendCapability(field, under: key)
            }
        }
        if let field = container["imagePullPolicy"], let word = field.text, !draft.setPullPolicy(word, from: field) {
            let _: Bool? = field.reportInvalid("Always, IfNotPresent or Never")
        }
    }

    private func compareCapabilities(of container: Field, with main: Field) {
        func settings(of field: Field) -> String? { field.node["securityContext"]?["capabilities"]?.jsonText }
        container["securityContext"]?["capabilities"]?.markHandled()
        guard settings(of: container) != settings(of: main) else { return }
        draft.remark(container.line, container.path, .privileges, "it gets the capabilities of the main container")
    }

    private func readSettings() {
        if let policy = pod["restartPolicy"], policy.text == "Always", !draft.isService {
            policy.remark(.service, RemarkText.service)
        }
        if let field = pod["hostname"], let name = field.text { draft.setHostname(name, from: field) }
        if let field = pod["terminationGracePeriodSeconds"], let seconds = field.count {
            draft.setStopGrace(.seconds(seconds), from: field)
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

    // MARK: Resources

    /// Sets the resources of all containers together, by the rule of Kubernetes; `running` begins with the main one.
    private func readResources(of running: [Field], after initial: [Field]) {
        func limit(_ name: String, of container: Field) -> Field? { container["resources"]?["limits"]?[name] }
        func request(_ name: String, of container: Field) -> Field? {
            container["resources"]?["requests"]?[name] ?? limit(name, of: container)
        }
        func total(_ field: (Field) -> Field?) -> (amount: Double, place: SourcePosition)? {
            let sum: Double = running.reduce(0) { $0 + (field($1)?.quantity ?? 0) }
            let amount: Double = initial.reduce(sum) { max($0, field($1)?.quantity ?? 0) }
            guard amount > 0, let first = (running + initial).compactMap(field).first else { return nil }
            return (amount, first.position)
        }
        func totalLimit(_ name: String) -> (amount: Double, place: SourcePosition)? {
            guard let found = total({ limit(name, of: $0) }) else { return nil }
            guard running.count + initial.count > 1 else { return found }
            // An init container without a limit usually needs less than the program.
            let isLimited = running.allSatisfy { limit(name, of: $0) != nil }
            let reason = isLimited ? "it applies to all containers together" : "there is none, as a container has none"
            draft.remark(found.place.line, "limits." + name, isLimited ? nil : .limits, reason)
            return isLimited ? found : nil
        }
        if let (count, place) = total({ request("cpu", of: $0) }) { draft.requireCPUs(count, at: place) }
        if let (count, place) = totalLimit("cpu") { draft.set("resources.cpuLimit", .cpus(count, at: place)) }
        if let (bytes, place) = totalLimit("memory") { draft.set("resources.memory", .memory(bytes, at: place)) }
        if let (bytes, place) = total({ request("ephemeral-storage", of: $0) }) { draft.setDisk(bytes, at: place) }
        limit("ephemeral-storage", of: running[0])?.remark(nil, "the limit is not enforced")
        for container in running.dropFirst() + initial {
            let names = ["limits", "requests"].flatMap { container.node["resources"]?[$0]?.pairs ?? [] }.map(\.key.text)
            guard !Set(names).isSubset(of: ["cpu", "memory", "ephemeral-storage"]) else { continue }
            draft.remark(container.line, container.path, .limits, "only the main container gets GPUs and other devices")
        }
        readGPUs(requests: running[0]["resources"]?["requests"], limits: running[0]["resources"]?["limits"])
    }

    private func readGPUs(requests: Field?, limits: Field?) {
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
}
