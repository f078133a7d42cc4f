import JobModel

/// A mount of one of Godwit's volumes.
struct DraftVolume {
    /// Whose volume it is, and what creates it.
    enum Kind: Equatable {
        /// The stack's, which is created if it is missing; the size is in bytes, and nil if the file gives none.
        case created(size: Double?)
        /// The stack's, which must exist.
        case ofStack
        /// The user's, which must exist under exactly this name.
        case external
        /// One for each instance.
        case perInstance(size: Double)
    }

    /// The size of a volume for which the file gives none.
    ///
    /// It is above the default of Godwit's own files, because such a volume had no quota in the other system.
    static let defaultSize = 10 * 0x1p30

    /// The name in the file, or for a volume without one, a text that identifies it.
    let source: String
    let kind: Kind
    let target: String
    var isReadOnly = false
    /// The folder of the source that is mounted; each becomes a volume of its own.
    var part = "/"
    var isFilledFromImage = false
    /// Whether the file allows an old and a new instance to write it at once.
    var allowsOverlap = false
    /// Whether another service or step of the file writes it too.
    var hasOtherWriters = false
    let line: Int
    let subject: String

    init(_ source: String, _ kind: Kind, at target: String, line: Int, subject: String) {
        self.source = source
        self.kind = kind
        self.target = absolute(target, from: "/")
        self.line = line
        self.subject = subject
    }

    init(_ source: String, _ kind: Kind, at target: String, for field: Field) {
        self.init(source, kind, at: target, line: field.line, subject: field.path)
    }

    var isPerInstance: Bool { if case .perInstance = kind { true } else { false } }
}

extension Draft {
    /// The name of a volume within its stack.
    func shortName(of volume: DraftVolume) -> String {
        let written = volume.source + (volume.part == "/" ? "" : volume.part)
        let name = label(from: written)
        // The full name has the stack's before it, and for an instance also the service's and a number.
        let others = (stack?.count ?? 0) + 1 + (volume.isPerInstance ? self.name.count + 5 : 0)
        guard volume.kind != .external, case let limit = max(9, 63 - others), name.count > limit || name.count == 63
        else { return name }
        return label(from: String(name.prefix(limit - 7))) + "-" + hexDigits(stableHash(written), count: 6)
    }

    /// The name under which `godwit volume list` shows a volume.
    func fullName(of volume: DraftVolume) -> String {
        let name = shortName(of: volume)
        return volume.kind == .external ? name : stack.map { "\($0)-\(name)" } ?? name
    }

    /// Mounts a named volume or a claim, or the folder that `--volume` gives for it.
    func mount(_ volume: DraftVolume, named written: String? = nil, for field: Field) {
        let written = written ?? volume.source
        if !volume.isPerInstance, let folder = submitter.volumes[written].map({ absolute($0, from: "/") }) {
            usedVolumes.insert(written)
            mount(absolute("." + volume.part, from: folder), at: volume.target, isReadOnly: volume.isReadOnly)
            let filling = volume.isFilledFromImage ? "; it does not get the image's files" : ""
            let reason = "\(folder) is used for it, and must exist on each node that may run the job" + filling
            return remark(field.line, field.path, nil, reason)
        }
        guard !isService else { return add(volume) }
        // A job creates no volume. It takes that of the file's services, or else one with the name in the file.
        needsVolumeNames = true
        var own = DraftVolume(volume.source, .external, at: volume.target, for: field)
        own.part = volume.part
        guard let name = [fullName(of: volume), fullName(of: own)].first(where: submitter.volumeNames.contains) else {
            let remedy =
                "create the volume \(fullName(of: volume)) with 'godwit volume create', or name a folder for it, as in "
                + "--volume \(written.prefix(253))=/FOLDER"
            return field.remark(.volumes, "what is written there is lost with the container; " + remedy)
        }
        var found = DraftVolume(name, .external, at: volume.target, for: field)
        found.isReadOnly = volume.isReadOnly
        found.isFilledFromImage = volume.isFilledFromImage
        add(found)
    }

    /// Adds a volume, with a note that says where its files are.
    func add(_ volume: DraftVolume) {
        volumes.append(volume)
        let reason =
            switch volume.kind {
            case .created: "its files are in the volume \(fullName(of: volume)), which is created if it is missing"
            case .ofStack, .external: "it is your volume \(fullName(of: volume)), which must exist"
            case .perInstance: "each instance gets a volume of its own, which is created if it is missing"
            }
        remark(volume.line, volume.subject, nil, reason)
    }

    /// The entries of a stack's `volumes` that this draft needs; without a size, an existing volume keeps its quota.
    var createdVolumes: [(name: String, size: Double?)] {
        containers.flatMap(\.volumes).compactMap { volume in
            guard case .created(let size) = volume.kind else { return nil }
            let exists = submitter.volumeNames.contains(fullName(of: volume))
            return (shortName(of: volume), size ?? (exists ? nil : DraftVolume.defaultSize))
        }
    }

    /// Writes `volumes` and `sharedFolders`, without those that one of `mountPoints` would hide.
    func finishVolumes(outside mountPoints: [String]) {
        volumes.removeAll { volume in
            guard let mountPoint = mountPoints.first(where: { volume.target.isContained(in: $0) }) else { return false }
            let reason = "\(volume.target) is left out: \(mountPoint) is mounted over it"
            remark(volume.line, volume.subject, .volumes, reason)
            return true
        }
        if volumes.contains(where: { $0.kind == .created(size: nil) }) {
            needsVolumeNames = true
            let remedy = "for another quota or storage, first create the volume with 'godwit volume create'"
            remark(0, "", nil, "a new volume has a quota of 10GiB, beyond which its writer is frozen; " + remedy)
        }
        if !volumes.isEmpty { set("volumes", .list(volumes.map(node))) }
        let folders: [DocumentNode] = sharedFolders.map {
            let pairs: [(String, DocumentNode)] = [("name", .text($0.name)), ("to", .text($0.target))]
            return .mapping($0.isReadOnly ? pairs + [("readOnly", .unquoted("true"))] : pairs)
        }
        if !folders.isEmpty { set("sharedFolders", .list(folders)) }
    }

    private func node(of volume: DraftVolume) -> DocumentNode {
        let place = SourcePosition(line: volume.line, column: 1)
        let name = volume.kind == .ofStack ? fullName(of: volume) : shortName(of: volume)
        var pairs: [(String, DocumentNode)] = [
            ("name", .text(name, at: place)), ("to", .text(volume.target, at: place)),
        ]
        var isFilled = volume.isFilledFromImage && !volume.isReadOnly
        if case .rootFolder = submitter.image ?? (has("image") ? nil : submitter.defaultImage), isFilled {
            isFilled = false
            remark(volume.line, volume.subject, nil, "it does not get the files of an image that is a folder")
        }
        let hasWriters = !volume.isReadOnly && !volume.isPerInstance && (volume.allowsOverlap || volume.hasOtherWriters)
        let flags: [(key: String, isOn: Bool)] = [
            ("readOnly", volume.isReadOnly), ("fromImage", isFilled), ("shared", isService && !isStep && hasWriters),
            ("perInstance", volume.isPerInstance),
        ]
        for flag in flags where flag.isOn { pairs.append((flag.key, .unquoted("true", at: place))) }
        if case .perInstance(let size) = volume.kind { pairs.append(("size", .memory(size, at: place))) }
        return .mapping(pairs, at: place)
    }
}

extension [Draft] {
    /// Compares the volumes of a file's services: which have several writers, and which would be mixed up.
    func connectVolumes() {
        let uses: [(owner: Draft, volume: DraftVolume)] = flatMap { owner in
            owner.containers.flatMap(\.volumes).map { (owner, $0) }
        }
        let usesByName = Dictionary(grouping: uses) { $0.owner.shortName(of: $0.volume) }
        let usesBySource = Dictionary(grouping: uses, by: \.volume.source)
        for owner in self {
            for draft in owner.containers {
                for (index, volume) in draft.volumes.enumerated() {
                    func isRelated(_ use: (owner: Draft, volume: DraftVolume)) -> Bool {
                        use.owner === owner || !volume.isPerInstance && !use.volume.isPerInstance
                    }
                    let namesakes = (usesByName[owner.shortName(of: volume)] ?? []).filter(isRelated)
                    let writers = namesakes.filter { !$0.volume.isReadOnly }
                    draft.volumes[index].hasOtherWriters = writers.contains { $0.owner !== owner }
                    let parts = (usesBySource[volume.source] ?? []).filter(isRelated).map(\.volume.part)
                    owner.check(volume, namesakes: namesakes.map(\.volume), mountedParts: parts)
                }
            }
        }
    }
}

extension Draft {
    fileprivate func check(_ volume: DraftVolume, namesakes: [DraftVolume], mountedParts: [String]) {
        if namesakes.contains(where: { $0.source != volume.source || $0.part != volume.part || $0.kind != volume.kind })
        {
            let place = SourcePosition(line: volume.line, column: 1)
            refuse(place, volume.subject, "two volumes would be named '\(shortName(of: volume))'; rename one")
        }
        if mountedParts.contains(where: { $0 != volume.part && volume.part.isContained(in: $0) }) {
            let reason = "it becomes a volume of its own, so a mount of the folder above does not show its files"
            remark(volume.line, volume.subject, .volumes, reason)
        }
        if volume.isFilledFromImage, namesakes.allSatisfy(\.isReadOnly), case .created = volume.kind {
            let reason = "no service writes it, and a read-only volume does not get the image's files"
            remark(volume.line, volume.subject, .volumes, reason)
        }
    }
}
