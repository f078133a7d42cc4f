package import ClusterState
package import Containers
import ControlMessages
package import JobModel
import LinuxSystem
package import Logging

/// The files on this node that both the container host and the file services use.
///
/// This type depends on neither, which avoids a cycle: the host calls the file services, and both call this type.
package struct NodeFiles: Sendable {
    /// The unpacked images.
    package let images: ImageCache
    /// Reads and writes users' own folders with their permissions.
    package let userFiles: UserFiles
    /// The second copies of other nodes' output.
    package let copiedOutputs: CopiedOutputs
    let jobImages: JobImages
    private let stateFolder: String
    private let logger: Logger

    /// Creates the folders for images, and reads which image each job uses.
    package init(_ configuration: ContainersConfiguration, logger: Logger) throws {
        images = try ImageCache(configuration)
        userFiles = UserFiles(configuration)
        jobImages = try JobImages(folder: configuration.stateFolder + "/job-images")
        copiedOutputs = CopiedOutputs(stateFolder: configuration.stateFolder)
        stateFolder = configuration.stateFolder
        self.logger = logger
    }

    // MARK: Inputs and output

    /// Contains a folder for each active function call, with its inputs and the progress of storing its result.
    ///
    /// Inputs that other jobs copy from the node's folders are staged there too.
    package var callsFolder: String { "\(stateFolder)/calls" }

    /// Deletes a job's folder in ``callsFolder``.
    package func discardInputs(of job: JobID) async {
        let folder = "\(callsFolder)/\(job)"
        guard FileSystem.exists(folder) else { return }
        await onThread { bestEffort("delete staged inputs", of: job) { try FileSystem.removeAll(folder) } }
    }

    /// The folder that holds the output of a run until its container is removed.
    package func outputFolder(of key: ContainerKey) -> String { "\(stateFolder)/output/\(key)" }

    /// Contains a folder for each job with steps, which holds its shared files between two steps.
    package var stepsFolder: String { "\(stateFolder)/steps" }

    /// The output that could not be stored at its destination.
    package var keptOutputs: KeptOutputs { KeptOutputs(stateFolder: stateFolder) }

    /// Where a kept item is on this node: among its own, or else among its copies of other nodes' items.
    package func keptOutputs(with id: String) -> KeptOutputs {
        ([keptOutputs] + copiedOutputs.kept).first { (try? FileSystem.exists($0.folder(of: id))) == true }
            ?? keptOutputs
    }

    /// The message for `godwit status` while this node keeps output that its user has not removed.
    package func keptOutputProblem(on node: NodeID, in state: ClusterState) -> String? {
        let removed = state.trash.removedFolders
        let count = keptOutputs.ids.count { !removed.contains($0, on: node) }
        guard count > 0 else { return nil }
        return "Output that could not be stored is kept here (\(count)). See `godwit output list`."
    }

    /// Lists the folders on the state disk with what a user keeps, and the images, inputs and checkpoints of `jobs`.
    ///
    /// Some of them may not exist. The call blocks its thread.
    package func folders(of user: UserID, jobs: [JobID]) -> [String] {
        let state = stateFolder
        let outputs: [String] = ([keptOutputs] + copiedOutputs.kept).flatMap { kept in
            (kept.ids + kept.resultIDs + kept.filesIDs)
                .filter { (try? kept.description(of: $0))?.user == user.rawValue }
                .compactMap { try? kept.folder(of: $0) }
        }
        let images = Set(jobs.flatMap(jobImages.keys)).flatMap(self.images.folders)
        let inputs = jobs.flatMap { ["\(callsFolder)/\($0)", "\(stepsFolder)/\($0)"] }
        let sharesDisk = FileSystem.status(state + "/checkpoints/.")?.device == FileSystem.status(state + "/.")?.device
        return outputs + images + inputs
            + (sharesDisk ? jobs.map { "\(state)/checkpoints/\($0)" } : [])
    }

    // MARK: Images

    /// Records which image a job uses; if the write fails, the record lasts until the agent exits.
    func pin(_ image: PinnedImage, of job: JobID, container: String = "", isStored: Bool) {
        do { try jobImages.pin(image, of: job, container: container, isStored: isStored) } catch {
            logger.warning("image.note.failed", metadata: ["job": "\(job)", "error": "\(error)"])
        }
    }

    /// Returns the image that a job is pinned to, if it is in the cache.
    package func cachedImage(of job: JobRecord) async -> PreparedImage? {
        guard job.specification.image.isSentToPeers, let pinned = jobImages.image(of: job.id) else { return nil }
        return await images.image(pinned.key)
    }

    /// Whether this node could unpack a job's image now without a registry.
    package func hasImageSource(
        of job: JobSpecification,
        under securityContext: SecurityContext?,
        _ access: ImageAccess
    ) async -> Bool {
        do { try await requireResponsive(job.imagePaths) } catch { return false }
        return await images.has(job.image, under: securityContext, access)
    }

    /// Returns a job's image for another node, and fetches it if necessary; nil if it is not sent to peers.
    package func imageForPeer(
        of job: JobRecord,
        under securityContext: SecurityContext?,
        access makeAccess: () async throws -> ImageAccess
    ) async throws -> PreparedImage? {
        let source = job.specification.image
        guard source.isSentToPeers else { return nil }
        if let image = await cachedImage(of: job) { return image }
        try await requireResponsive(job.specification.imagePaths)
        var access = try await makeAccess()
        // Do not fetch from a peer here, or two nodes that both lack the image would keep asking each other.
        access.fetchFromPeer = nil
        let image = try await images.prepare(source, under: securityContext, access: access)
        pin(image.pin, of: job.id, isStored: true)
        return image
    }

    /// Removes unpacked images, and returns whether a job still keeps one of them.
    package func discardImages(_ keys: Set<ImageKey>) async throws -> Bool {
        let pinned = jobImages.all
        try await images.collectGarbage(limit: .bytes(.max), keeping: pinned, sparing: .seconds(60), discarding: keys)
        return !keys.isDisjoint(with: pinned)
    }

    /// Throws if the file system of one of the paths does not answer.
    func requireResponsive(_ paths: [String]) async throws {
        for path in paths {
            guard case .unresponsive = try await PathProbe.shared.state(of: path) else { continue }
            throw ContainerError(
                .timedOut,
                "The file system of \(path) does not answer.",
                remedy: "An administrator must check its server."
            )
        }
    }
}

extension JobSpecification.ImageSource {
    /// A root folder is used in place, and a dataset has transfers of its own, which check grants and sites.
    fileprivate var isSentToPeers: Bool {
        switch self {
        case .rootFolder, .dataset: false
        case .ociFolder, .ociArchive, .rootArchive, .registry: true
        }
    }
}
