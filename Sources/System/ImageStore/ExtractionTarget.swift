internal import Checkpointing
internal import ClusterModel
internal import Glibc
internal import LinuxSystem

/// The destination folder and files of a checkpoint extraction.
final class ExtractionTarget: Sendable {
    private let index: ImageIndex
    private let imagesFolder: String
    private let layerArchive: String?
    private let folderExisted: Bool

    init(
        _ index: ImageIndex,
        imagesFolder: String,
        layerArchive: String?,
        deferring deferred: DeferredRegions = DeferredRegions()
    ) throws {
        self.index = index
        self.imagesFolder = imagesFolder
        self.layerArchive = layerArchive
        folderExisted = FileSystem.exists(imagesFolder)
        if folderExisted {
            guard FileSystem.status(imagesFolder)?.kind == .folder, try FileSystem.list(imagesFolder).isEmpty else {
                throw ImageStoreError(.unsuitable, "\(imagesFolder) is not an empty folder; nothing was extracted.")
            }
        }
        if let layerArchive, FileSystem.status(layerArchive) != nil {
            throw ImageStoreError(.unsuitable, "\(layerArchive) already exists; nothing was extracted.")
        }
        try checkSpace(deferred)
    }

    private func checkSpace(_ deferred: DeferredRegions) throws {
        let needed = index.files.reduce(UInt64(0)) { sum, file in
            guard file.kind != .layer || layerArchive != nil else { return sum }
            return deferred.immediateRegions(of: file).lazy.flatMap { file.regions[$0] }.reduce(sum) {
                $0
                    + ImageRegion.presentBytes(
                        pages: $1.pages,
                        rawLength: min($1.rawLength, UInt64(ImageIndex.regionBytes))
                    )
            }
        }
        let existingFolder = folderExisted ? imagesFolder : FileSystem.parent(of: imagesFolder)
        guard let space = try? FileSystem.space(at: existingFolder), UInt64(clamping: space.available.rawValue) < needed
        else {
            return
        }
        throw ImageStoreError(
            .noSpace,
            "Extracting checkpoint \(index.generation) of job \(index.job) needs \(ByteCount.bytes(Int64(clamping: needed))) "
                + "in \(existingFolder), but \(space.available) are free there"
                + (space.isMemory ? ", in memory. Stop something on this node, or restore on another." : ".")
        )
    }

    /// Extracts all regions except those in `deferred`, which a lazy restore reads on demand.
    ///
    /// On an error, the written files are removed.
    func fill(
        from reader: ImageReader,
        configuration: ImageStoreConfiguration,
        cancellation: CancellationFlag,
        deferring deferred: DeferredRegions = DeferredRegions()
    ) throws {
        do {
            try create()
            try reader.decodeAll(
                into: self,
                configuration: configuration,
                cancellation: cancellation,
                deferring: deferred
            )
            try finish()
        } catch {
            removeExtractedFiles()
            guard let error = error as? SystemError else { throw error }
            throw ImageStoreError.system(
                error,
                doing: "Checkpoint \(index.generation) of job \(index.job) was not extracted to \(imagesFolder)"
            )
        }
    }

    /// Creates the folders, and the files at their final size with a temporary mode of 0600.
    private func create() throws {
        try FileSystem.createFolder(imagesFolder, mode: 0o700)
        guard unsafe chmod(imagesFolder, 0o700) == 0 else {
            throw SystemError.last("change the mode of", imagesFolder)
        }
        for file in index.files {
            guard let path = path(of: file) else { continue }
            if file.kind == .folder {
                try FileSystem.createFolder(path, mode: 0o700)
            } else {
                let newFile = try PositionedFile(path, O_WRONLY | O_CREAT | O_EXCL)
                try newFile.setLength(file.size)
            }
        }
    }

    /// Opens a file for writing; nil for a folder, or a layer that is not extracted.
    func open(_ number: Int) throws(SystemError) -> PositionedFile? {
        guard let path = path(of: index.files[number]), index.files[number].kind != .folder else { return nil }
        return try PositionedFile(path, O_WRONLY)
    }

    /// Sets the final modes, children before their folders, because a folder's mode may deny access.
    private func finish() throws {
        for file in index.files.reversed() {
            guard let path = path(of: file) else { continue }
            guard unsafe chmod(path, UInt32(file.mode)) == 0 else { throw SystemError.last("change the mode of", path) }
        }
    }

    /// Removes what `create` made.
    private func removeExtractedFiles() {
        if folderExisted {
            for name in (try? FileSystem.list(imagesFolder)) ?? [] {
                bestEffort("remove a partial extraction", of: index.job) {
                    try FileSystem.removeAll("\(imagesFolder)/\(name)")
                }
            }
        } else {
            bestEffort("remove a partial extraction", of: index.job) { try FileSystem.removeAll(imagesFolder) }
        }
        if let layerArchive {
            bestEffort("remove a partial extraction", of: index.job) { try FileSystem.removeAll(layerArchive) }
        }
    }

    private func path(of file: ImageFile) -> String? {
        file.kind == .layer ? layerArchive : "\(imagesFolder)/\(file.name)"
    }
}
