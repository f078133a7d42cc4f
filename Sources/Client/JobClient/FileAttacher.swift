import JobFile
import JobModel
import ControlMessages
import FoundationEssentials
import Methods
import SwiftProtobuf
import Transport
import YAML

/// How much of a job's files an agent needs.
package enum AttachmentScope {
    /// Only environment files.
    case variables
    /// Environment files, and the digests of input files and images.
    case digests
    /// Environment files, and both the digests and the content of input files and images.
    case content
}

/// Attaches the local files that a document's jobs refer to.
final class FileAttacher {
    private let scope: AttachmentScope
    private let submission: Submission
    /// Caches the attachments, because a document may be sent several times.
    private var cache: [String: WireEnclosure?] = [:]
    private var exclusions: [String: [String]] = [:]

    private var files: any SubmitterFiles { submission.submitter.files }

    init(_ extent: AttachmentScope, for submission: Submission) {
        self.scope = extent
        self.submission = submission
    }

    /// Returns the document with its attachments.
    ///
    /// An invalid document is left for the agent to refuse.
    func attach(to document: WireDocument) async throws -> WireDocument {
        var document = document
        var seen = Set<String>()
        for job in jobs(of: document) {
            for (need, path) in job.localFiles where scope != .variables || need == .variables {
                let inputs = job.files.inputs.filter { $0.source == .upload(path: path) }
                let digests = inputs.map(\.digest)
                let exclusions = need == .input ? inputs.first?.exclusions ?? [] : []
                // A file that is identified by its digest may have been uploaded earlier, and need not exist locally.
                if need == .image
                    ? job.files.imageDigest != nil : need == .input && !digests.contains(nil) && !files.exists(path)
                {
                    continue
                }
                let key = "\(need) \(path)"
                guard self.exclusions.updateValue(exclusions, forKey: key) ?? exclusions == exclusions else {
                    throw RPCFailure.local("two jobs upload \(path); give both the same `exclude`")
                }
                if cache[key] == nil {
                    cache[key] = .some(
                        try await attachment(
                            need,
                            path,
                            excluding: exclusions,
                            isApplied: job.type.isDeclarative || job.stack != nil
                        )
                    )
                }
                guard case let attachment?? = cache[key] else { continue }
                if need == .input, digests.contains(where: { $0 ?? attachment.sha256 != attachment.sha256 }) {
                    throw RPCFailure.local(
                        "the SHA-256 of \(path) is \(attachment.sha256); correct or remove its `sha256`"
                    )
                }
                if seen.insert(key).inserted { document.enclosures.append(attachment) }
            }
        }
        return document
    }

    private func jobs(of document: WireDocument) -> [JobSpecification] {
        let folder = document.workingDirectory
        let now = Timestamp(seconds: submission.now())
        guard let root = try? YAMLDocument.read(Array(document.content)) else { return [] }
        if let stack = try? StackFile(root, folder: folder, now: now) { return stack.members.map(\.specification) }
        if let workflow = try? Workflow(root, folder: folder, now: now) { return workflow.jobs }
        return (try? JobSpecificationParser.parse(root, folder: folder, now: now)).map { [$0] } ?? []
    }

    private func attachment(
        _ need: JobSpecification.LocalFileKind,
        _ path: String,
        excluding patterns: [String],
        isApplied: Bool
    ) async throws -> WireEnclosure? {
        var attachment = WireEnclosure()
        attachment.path = path
        switch need {
        case .variables:
            attachment.need = .variables
            for line in try files.variables(in: path, namedBy: "envFile") {
                let name = String(line.prefix { $0 != "=" })
                attachment.variables[name] =
                    name == line ? submission.submitter.environment(name) : String(line.dropFirst(name.count + 1))
            }
            return attachment
        case .image:
            guard files.exists(path), !files.isRootFolder(path) else { return nil }
            // Always upload the image of a service or function, so that overwriting the file cannot change a version
            // that is already deployed.
            if !isApplied, try await !needsUpload(image: path) { return nil }
            attachment.need = .image
        case .input: attachment.need = .input
        }
        guard let status = files.status(path), status.kind != .other else {
            throw files.failure(forMissing: path)
        }
        attachment.isFolder = status.kind == .folder
        attachment.isExecutable = status.isExecutable
        var source = files
        if need == .input, status.kind == .folder {
            let selection = try files.excluding(patterns, in: path)
            source = selection.files
            if let warning = selection.warning { submission.report(.warning(warning)) }
        }
        var upload = Upload(path: path, form: attachment.isFolder ? .archive : .file, files: source)
        try await submission.whileHashing(path) { try await upload.computeDigest() }
        attachment.sha256 = upload.digest
        if isApplied, need == .input, attachment.isFolder {
            var content = Upload(path: path, form: .normalizedArchive, files: source)
            try await submission.whileHashing(path) { try await content.computeDigest() }
            attachment.contentSha256 = content.digest
        }
        if scope == .content { try await upload.send(for: submission) }
        return attachment
    }

    /// Whether the image must be uploaded because the leader lacks it.
    ///
    /// False if the leader is too old for image uploads.
    private func needsUpload(image path: String) async throws -> Bool {
        try await submission.unlessRefused {
            try await !$0.call(.imageFind, .with { $0.path = path }).isOnNode
        } ?? false
    }
}
