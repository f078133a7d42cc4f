extension JobSpecification {
    /// Warns about the folders of an image's `VOLUME` at which the main container mounts nothing; nil if none is left.
    ///
    /// Docker keeps such a folder through restarts. An entry of `files` with `folder: true` declares it disposable.
    package func warning(aboutImageVolumes folders: [String]) -> String? {
        let own = mainContainerOnly
        let inputs = (own.files.inputs ?? []).filter { $0.source == .folder || $0.isReadOnly == true }
        var targets: [String] = (own.volumes + own.sharedFolders).map(\.target) + own.mounts.map(\.target)
        targets += inputs.map(\.target) + (own.datasets ?? []).map(\.target)
        let unkept = folders.filter { folder in
            !targets.contains { folder.split(separator: "/").starts(with: $0.split(separator: "/")) }
        }
        guard !unkept.isEmpty else { return nil }
        // The paths come last, because they are cut off for a job with restricted data.
        return
            "Files in its image's VOLUME are lost at each restart and update. Mount a volume there, or mark the folder "
            + "as disposable with `folder: true` in `files`, or with `tmpfs` in Compose: \(unkept.joined(separator: ", "))."
    }
}
