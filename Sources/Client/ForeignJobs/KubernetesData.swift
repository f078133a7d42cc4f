import JobModel

/// Converts a container's volumes and its references to ConfigMaps and Secrets.
///
/// The values of a ConfigMap in the same file are copied into the job. Every other key becomes a reference to a Godwit
/// secret, so that the job never contains a Secret's value.
final class KubernetesData {
    /// A ConfigMap or a Secret, as a pod names it.
    private struct DataObject {
        let isSecret: Bool
        let name: String
        /// The data entries, or nil if the file does not define the object.
        let entries: [Field]?

        /// The name prefix of the corresponding Godwit secrets.
        var secretPrefix: String { "\(isSecret ? "" : "config.")\(name)." }

        /// The message for a ConfigMap or Secret whose keys are unknown, with the remedy.
        var unknownKeysMessage: String {
            "its keys are not known; store each with 'godwit secret set \(secretPrefix.prefix(128))KEY', and 'job submit' "
                + "finds them"
        }
    }

    private let draft: Draft
    private let documents: [Field]
    /// The documents of the manifest that the container refers to.
    private(set) var referencedDocuments: Set<ObjectIdentifier> = []

    init(draft: Draft, documents: [Field]) {
        self.draft = draft
        self.documents = documents
    }

    private func useDocument(_ kind: String, named name: String) -> Field? {
        let document = documents.last {
            $0.node["kind"]?.scalar == kind && $0.node["metadata"]?["name"]?.scalar == name
        }
        if let document { referencedDocuments.insert(ObjectIdentifier(document)) }
        return document
    }

    private func dataObject(_ reference: Field, isSecret: Bool) -> DataObject {
        let name = reference["name", "secretName"]?.text ?? ""
        let document = useDocument(isSecret ? "Secret" : "ConfigMap", named: name)
        if let optional = reference["optional"], optional.flag == true, isSecret || document == nil {
            optional.remark(nil, "a job is refused without the secrets that it names")
        }
        let entries = document.map { all in ["data", "stringData", "binaryData"].flatMap { all[$0]?.entries ?? [] } }
        return DataObject(isSecret: isSecret, name: name, entries: entries)
    }

    /// The keys of a ConfigMap or Secret, from the manifest or else from the user's stored secrets; nil if unknown.
    private func keys(of object: DataObject) -> [String]? {
        if let entries = object.entries { return entries.map(\.key) }
        let stored = draft.storedKeys(after: object.secretPrefix)
        return stored.isEmpty ? nil : stored
    }

    private func value(_ key: String, in object: DataObject, for field: Field) -> DraftFile.Source? {
        guard !object.isSecret, let entries = object.entries else {
            return draft.secret(object.secretPrefix + key, for: field).map { .secret($0) }
        }
        if let entry = entries.first(where: { $0.key == key }), entry.path.hasPrefix("data."), let text = entry.text {
            var copy = ""
            return draft.append(text, to: &copy) ? .text(copy) : nil
        }
        draft.remark(field.line, field.path, .secrets, "the ConfigMap has no text for \(key.prefix(60))")
        return nil
    }

    // MARK: Variables

    private func setVariable(_ name: String, to source: DraftFile.Source?) {
        if case .text(let text) = source { draft.setVariable(name, text) }
        if case .secret(let secret) = source { draft.setVariable(name, toSecret: secret) }
    }

    /// Reads an element of `envFrom`.
    func setVariables(from entry: Field) {
        guard let reference = entry["secretRef", "configMapRef"] else { return }
        let object = dataObject(reference, isSecret: reference.key == "secretRef")
        guard let keys = keys(of: object) else {
            return entry.remark(.secrets, "nothing is set: " + object.unknownKeysMessage)
        }
        let prefix = entry["prefix"]?.text ?? ""
        for key in keys { setVariable(prefix + key, to: value(key, in: object, for: entry)) }
    }

    /// Reads a `secretKeyRef` or `configMapKeyRef`.
    func setVariable(_ name: String, from reference: Field) {
        let object = dataObject(reference, isSecret: reference.key == "secretKeyRef")
        guard let key = reference["key"]?.text ?? reference.reportInvalid("a name and a key") else { return }
        setVariable(name, to: value(key, in: object, for: reference))
    }

    // MARK: Volumes

    /// The volumes of a pod.
    struct PodVolumes {
        /// The entries of `volumes`, by name.
        var named: [String: Field] = [:]
        /// The `volumeClaimTemplates` of a StatefulSet, by name.
        var templates: [String: Field] = [:]
        /// For each volume that several containers mount, the `subPath` of each mount, made absolute.
        var sharedParts: [String: Set<String>] = [:]
    }

    /// Reads all `volumeMounts` of a container.
    func read(mounts: [Field], of volumes: PodVolumes) {
        var parts: [String: [String]] = [:]
        for mount in mounts {
            guard let name = mount["name"]?.text, let volume = volumes.templates[name] ?? volumes.named[name],
                let target = mount["mountPath"]?.text
            else {
                mount.remark(.volumes, "it names no volume of the pod or no path, and is left out")
                continue
            }
            let part = mount["subPath"]?.text ?? ""
            let isReadOnly = mount["readOnly"]?.flag ?? false
            let path = absolute(part, from: "/")
            if volumes.templates[name] != nil {
                let size = Self.size(of: volume) ?? DraftVolume.defaultSize
                var own = DraftVolume(name, .perInstance(size: size), at: target, for: mount)
                own.part = path
                own.isReadOnly = isReadOnly
                draft.add(own)
            } else if let folder = volume["hostPath"]?["path"]?.text {
                if let type = volume["hostPath"]?["type"], type.text?.hasSuffix("OrCreate") == true {
                    type.remark(nil, "\(folder) is not created; make it first on each node that may run the job")
                }
                draft.mount(absolute(part, from: folder), at: target, isReadOnly: isReadOnly)
            } else if let claim = volume["persistentVolumeClaim"], let claimName = claim["claimName"]?.text {
                var claimed = self.volume(forClaim: claimName, at: target, for: mount)
                claimed.part = path
                claimed.isReadOnly = claim["readOnly"]?.flag == true || isReadOnly
                draft.mount(claimed, for: mount)
            } else if let reference = volume["secret", "configMap"] {
                addFiles(reference, part: path, at: target, for: mount)
            } else if volume.node.pairs.allSatisfy({ ["name", "emptyDir"].contains($0.key.text) }) {
                let empty = volume["emptyDir"]
                empty?.markHandled()
                // Pods use this idiom to enlarge /dev/shm. Its default size is the memory limit, as in Godwit.
                if absolute(target, from: "/") == "/dev/shm", empty?["medium"]?.text == "Memory" {
                    if let field = empty?["sizeLimit"], let bytes = field.quantity {
                        draft.set("resources.sharedMemory", .memory(bytes, at: field.position))
                    }
                } else if let shared = volumes.sharedParts[name] {
                    draft.sharedFolders.append((label(from: name + path), absolute(target, from: "/"), isReadOnly))
                    if shared.contains(where: { $0 != path && path.isContained(in: $0) }) {
                        mount.remark(.volumes, "a mount of the folder above does not show these files")
                    }
                } else if parts[name]?.contains(where: { $0.isContained(in: path) || path.isContained(in: $0) }) == true
                {
                    mount.remark(.volumes, "a folder cannot be mounted at a second path; this one is left out")
                } else {
                    draft.addScratchFolder(at: target, for: mount)
                }
            } else {
                volume.markHandled()
                mount.remark(.volumes, RemarkText.volumes)
            }
            parts[name, default: []].append(path)
        }
    }

    /// The bytes that a claim or its template requests.
    private static func size(of claim: Field) -> Double? {
        claim["spec"]?["resources"]?["requests"]?["storage"]?.quantity
    }

    /// Whether a claim starts with existing files, which a new volume would lack.
    static func hasContent(_ claim: Field) -> Bool {
        ["volumeName", "selector", "dataSource", "dataSourceRef"].contains { claim.node["spec"]?[$0]?.isNull == false }
    }

    private func volume(forClaim name: String, at target: String, for mount: Field) -> DraftVolume {
        // A claim that the file does not make has its files already, so an empty volume must not take its place.
        guard let claim = useDocument("PersistentVolumeClaim", named: name) else {
            return DraftVolume(name, .ofStack, at: target, for: mount)
        }
        let kind: DraftVolume.Kind = Self.hasContent(claim) ? .ofStack : .created(size: Self.size(of: claim))
        var volume = DraftVolume(name, kind, at: target, for: mount)
        volume.allowsOverlap = claim["spec"]?["accessModes"]?.texts.contains("ReadWriteMany") == true
        return volume
    }

    /// Creates a file for each key of a ConfigMap or Secret volume; `part` is the mount's `subPath`, made absolute.
    private func addFiles(_ reference: Field, part: String, at target: String, for mount: Field) {
        let object = dataObject(reference, isSecret: reference.key == "secret")
        let defaultMode = reference["defaultMode"]?.text
        var items: [(key: String, path: String, mode: String?)] = (reference["items"]?.elements ?? []).map {
            ($0["key"]?.text ?? "", $0["path"]?.text ?? "", $0["mode"]?.text ?? defaultMode)
        }
        if items.isEmpty {
            guard let keys = object.entries == nil && part != "/" ? [String(part.dropFirst())] : keys(of: object) else {
                return mount.remark(.secrets, "nothing is put there: " + object.unknownKeysMessage)
            }
            items = keys.map { ($0, $0, defaultMode) }
        }
        let visibleItems = items.filter { absolute($0.path, from: "/").isContained(in: part) }
        if !visibleItems.contains(where: { absolute($0.path, from: "/") == part }) {
            draft.addFile(DraftFile(.folder, at: target, for: mount))
            draft.remark(mount.line, mount.path, nil, "the image's other files in this folder stay visible")
        }
        for item in visibleItems {
            guard let source = value(item.key, in: object, for: mount) else { continue }
            let rest = absolute(item.path, from: "/").dropFirst(part.count)
            var placement = DraftFile(source, at: target + "/" + rest, for: mount)
            placement.isReadableByAll = draft.isService && isReadableByAll(mode: item.mode)
            if case .text = source {
                placement.isExecutable = isExecutable(mode: item.mode)
            } else if isExecutable(mode: item.mode) {
                draft.remark(mount.line, mount.path, .privileges, "a secret's file cannot be executable")
            }
            draft.addFile(placement)
        }
    }
}
