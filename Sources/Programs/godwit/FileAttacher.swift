import JobFile
import JobModel
import ControlMessages
import Digests
import ForeignJobs
import FoundationEssentials
import Glibc
import LinuxSystem
import Methods
import SwiftProtobuf
import Transport
import YAML

/// Adds to a document the files of this machine that its jobs name.
final class FileAttacher {
    /// How much of them an agent needs.
    enum Extent {
        /// Only files of variables.
        case variables
        /// Also the digests of the others.
        case digests
        /// And their content.
        case content
    }

    private let extent: Extent
    private let options: ClusterOptions
    private let context: CommandContext
    /// A document may be asked about several times.
    private var known: [String: WireEnclosure?] = [:]

    init(_ extent: Extent, options: ClusterOptions, in context: CommandContext) {
        (self.extent, self.options, self.context) = (extent, options, context)
    }

    /// What is wrong with the document itself is left to the agent.
    func enclose(_ document: WireDocument) async throws -> WireDocument {
        var (document, seen) = (document, Set<String>())
        for job in jobs(of: document) {
            for (need, path) in job.needs where extent != .variables || need == .variables {
                let digests = (job.files.inputs ?? []).filter { $0.source == .upload(path: path) }.map(\.digest)
                // What was sent before needs no file here.
                if need == .image
                    ? job.files.imageDigest != nil : need == .input && !digests.contains(nil) && !File.exists(path)
                {
                    continue
                }
                let key = "\(need) \(path)"
                if known[key] == nil { known[key] = .some(try await enclosure(need, path)) }
                guard case let enclosure?? = known[key] else { continue }
                if need == .input, digests.contains(where: { $0 ?? enclosure.sha256 != enclosure.sha256 }) {
                    throw CommandFailure(
                        .failure,
                        "the SHA-256 of \(path) is \(enclosure.sha256); correct or remove its `sha256`"
                    )
                }
                if seen.insert(key).inserted { document.enclosures.append(enclosure) }
            }
        }
        return document
    }

    private func jobs(of document: WireDocument) -> [JobSpecification] {
        let (folder, now) = (document.workingDirectory, Timestamp(seconds: context.now()))
        guard let root = try? YAMLDocument.read(Array(document.content)) else { return [] }
        if let workflow = try? Workflow(root, folder: folder, now: now) { return workflow.jobs }
        return (try? JobSpecificationParser.parse(root, folder: folder, now: now)).map { [$0] } ?? []
    }

    private func enclosure(_ need: JobSpecification.Need, _ path: String) async throws -> WireEnclosure? {
        var enclosure = WireEnclosure()
        enclosure.path = path
        switch need {
        case .variables:
            enclosure.need = .variables
            for line in try File.variables(in: path, calledBy: "envFile") {
                let name = String(line.prefix { $0 != "=" })
                enclosure.variables[name] =
                    name == line ? context.environment(name) : String(line.dropFirst(name.count + 1))
            }
            return enclosure
        case .image:
            guard try await isLacking(image: path) else { return nil }
            enclosure.need = .image
        case .input: enclosure.need = .input
        }
        guard let status = FileSystem.status(path, followingLinks: true), [.file, .folder].contains(status.kind) else {
            throw CommandFailure(
                .failure,
                "there is no file or folder \(path) on this machine; correct `from`, or mount one of the node"
            )
        }
        (enclosure.isFolder, enclosure.isExecutable) = (status.kind == .folder, status.mode & 0o100 != 0)
        let upload = try await options.withProgress("reading \(printable(path))", in: context) {
            try await Upload(path: path, isFolder: status.kind == .folder)
        }
        enclosure.sha256 = upload.digest
        if extent == .content { try await upload.send(options: options, in: context) }
        return enclosure
    }

    /// Whether this machine has an image that the leader has not; an older one takes none.
    private func isLacking(image path: String) async throws -> Bool {
        guard File.exists(path), !File.exists(path + "/") || File.exists(path + "/oci-layout") else { return false }
        return try await options.withConnection(in: context) {
            do { return try await !$0.call(.imageFind, .with { $0.path = path }).isOnNode } catch let failure
                as CommandFailure
                where [.failure, .forbidden].contains(failure.status)
            { return false }
        }
    }
}

extension File {
    /// The lines `NAME=text` and `NAME` of a file; `key` is what has named it.
    static func variables(in path: String, calledBy key: String) throws -> [String] {
        let bytes = try File.read(path)
        do { return try EnvironmentFile.lines(bytes) } catch {
            throw CommandFailure(.usage, "\(key) \(path), line \(error.place.line): \(error.message)")
        }
    }
}
