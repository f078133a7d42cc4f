// Docker keeps the folders of an image's `VOLUME` through restarts and updates, so a service gets volumes for them.
extension JobSpecification {
    /// The folders whose content no program expects to survive a restart, although images name them.
    private static let temporaryFolders = ["/tmp", "/run", "/var/run", "/dev", "/proc", "/sys"]

    /// The outermost of an image's folders at which the main container mounts nothing.
    ///
    /// An entry of `files` with `folder: true` declares a folder disposable.
    package func unkeptFolders(among folders: [String]) -> [String] {
        let own = mainContainerOnly
        let inputs = own.files.inputs.filter { $0.source == .folder || $0.isReadOnly }
        var targets: [String] = (own.volumes + own.instanceVolumes + own.sharedFolders).map(\.target)
        targets += own.mounts.map(\.target) + inputs.map(\.target) + (own.datasets ?? []).map(\.target)
        targets += Self.temporaryFolders
        var unkept: [String] = []
        for folder in folders.map({ absolute($0, from: "/") }).sorted() where folder != "/" {
            if !(targets + unkept).contains(where: { Self.path(folder, isIn: $0) }) { unkept.append(folder) }
        }
        return unkept
    }

    /// The first of the main container's input files and secrets that a volume at this folder would hide.
    package func file(hiddenBy folder: String) -> String? {
        let files = mainContainerOnly.files
        let inputs = files.inputs.filter {
            $0.source != .folder && !$0.isReadOnly && !$0.goesIntoVolume
        }
        let targets: [String] = inputs.map(\.target) + files.secrets.compactMap(\.target)
        return targets.first { Self.path($0, isIn: folder) || Self.path(folder, isIn: $0) }
    }

    /// The key that keeps the instances from having volumes of their own; nil if they can have them.
    package var keyAgainstInstanceVolumes: String? {
        if service?.instances == .everyNode { return "instances: everyNode" }
        if service?.sleep.clones == true { return "sleep.clones" }
        return onPartition == .continue ? "onPartition: continue" : nil
    }

    /// Gives each instance a volume at those folders that have no mount.
    package mutating func addImageVolumes(at folders: [String]) {
        guard keyAgainstInstanceVolumes == nil else { return }
        instanceVolumes += unkeptFolders(among: folders).filter { file(hiddenBy: $0) == nil }.map(
            VolumeMount.init(ofImageAt:)
        )
    }

    /// The folders at which the instances have volumes for their image.
    package var imageVolumeFolders: [String] { instanceVolumes.filter { $0.isOfImage }.map(\.target) }

    private static func path(_ path: String, isIn folder: String) -> Bool {
        path.split(separator: "/").starts(with: folder.split(separator: "/"))
    }
}

extension VolumeMount {
    /// The name depends only on the folder, so that every version of a service finds the same volume.
    package init(ofImageAt folder: String) {
        let last = String((folder.split(separator: "/").last ?? "").prefix(12))
        self.init(
            name: "\(isDNSLabel(last) ? last : "image")-\(hexDigits(stableHash(folder), count: 6))",
            target: folder
        )
        isFilledFromImage = true
        isOfImage = true
        perInstance = InstanceVolume()
    }
}
