package import ClusterState
import Containers
import ControlMessages
import FoundationEssentials
import JobModel
import LinuxSystem
import Logging
import SwiftProtobuf

// Keeps the files that a job has written in its container.
extension SystemContainerHost {
    /// Moves the layer's files to ``NodeFiles/keptOutputs``, or copies the working folder of a mirrored job there.
    package func keepFiles(
        of key: ContainerKey,
        for job: JobRecord,
        _ scope: KeptFiles.Scope,
        near missingPath: String?
    ) async -> KeptFiles? {
        let layer = layer(of: key, for: job)
        // The disk would stay full for all users.
        guard layer?.hasFilledNodeDisk != true else { return nil }
        let mirrored = mirrorFolder(of: key, for: job)
        let staging = nodeFiles.outputFolder(of: key) + "/.files"
        let specification = job.specification
        let hasCopies = !job.state.isFinal && specification.datasets?.contains { $0.isCopy } == true
        // Without the originals, unchanged files are kept too.
        let inputs = hasCopies ? (try? await datasets.datasetCopies(of: key.job)) ?? [] : []
        // A template may have been filled in with a secret, and an inline text is encrypted in the state.
        let secrets =
            specification.files.secrets.compactMap(\.target)
            + specification.files.inputs.filter { if case .text = $0.source { true } else { $0.isTemplate } }
            .map(\.target)
        var description = WireKeptOutput(describing: key, of: job, id: KeptOutputs.id(ofFilesOf: key))
        description.datasets = ((job.datasets?.inputs ?? []) + (job.datasets?.outputs ?? [])).map(\.description)
        let keptOutputs = nodeFiles.keptOutputs
        do {
            try await takeBackFiles(of: key, into: layer)
            let kept = try await tryOnThread { [description] () -> KeptFiles? in
                let topFolder = scope == .project ? specification.projectFolder : nil
                guard
                    let folder = try layer?.gather(only: topFolder, withholding: secrets, inputs: inputs)
                        ?? mirrored?.copyFiles(withholding: secrets, to: staging)
                else { return nil }
                var description = description
                description.workingFolder = specification.projectFolder ?? layer?.workingDirectory ?? "/"
                let nearby = missingPath.map(KeptTree(root: folder).entries(near:)) ?? []
                try keptOutputs.keep(folder, as: description)
                return KeptFiles(nearby: nearby)
            }
            if kept != nil { await supplier.reviewShare(of: job.submitter) }
            return kept
        } catch {
            // The path may have the name of a restricted file.
            let reason = (error as? SystemError)?.reason ?? withoutPaths("\(error)")
            logger.error("files.keep.failed", metadata: ["container": "\(key)", "error": "\(reason)"])
            return nil
        }
    }

    /// Searches the writable layer; a search that fails names the first path, since files may be there.
    package func firstWrittenFile(of key: ContainerKey, for job: JobRecord, at paths: [String]) async -> String? {
        guard let layer = layer(of: key, for: job) else { return nil }
        do { return try await tryOnThread { try layer.firstFile(at: paths) } } catch { return paths.first }
    }

    /// The writable layer of an ended container; nil for a job that has none of its own.
    func layer(of key: ContainerKey, for job: JobRecord) -> ContainerOutput? {
        guard reusedLogs(of: key) == nil, mirrorFolder(of: key, for: job) == nil else { return nil }
        return try? runtime.output(of: id(key))
    }

    /// Returns to the layer what an agent has kept before it was restarted.
    func takeBackFiles(of key: ContainerKey, into layer: ContainerOutput?) async throws {
        let id = KeptOutputs.id(ofFilesOf: key)
        let kept = try nodeFiles.keptOutputs.folder(of: id)
        try await tryOnThread { try layer?.takeBack(from: kept) }
        if FileSystem.exists(kept) { try await nodeFiles.keptOutputs.discard(id) }
    }
}

extension WireKeptOutput {
    /// Describes something of a container that is kept from now on.
    init(describing key: ContainerKey, of job: JobRecord, id: String) {
        self.init()
        self.id = id
        self.job = key.job.rawValue
        incarnation = key.incarnation.rawValue
        name = job.specification.name
        user = job.submitter.rawValue
        subfolders = job.outputSubfolders
        sites = job.specification.allowedSites?.map(\.rawValue) ?? []
        keptUnixSeconds = Date.now.timeIntervalSince1970
    }
}
