package import ControlMessages
package import DatasetFiles
import FoundationEssentials
import JobFile
import JobModel
import SwiftProtobuf
import Transport
import YAML

/// A front end's part in the builds of a submission.
package struct BuildFrontEnd {
    /// What a front end may display about builds.
    package enum Event {
        case transfer(TransferEvent)
        /// A sentence without a final full stop.
        case note(String)
        /// The image comes from this job, which this or another submission has started.
        case awaited(WireImageBuildJob)
    }

    /// Receives the events in order.
    package var report: (Event) -> Void = { _ in }
    /// Shows a build's output until it has ended; it is called only if the submission cannot go on before.
    package var follow: (WireImageBuildJob) async throws -> Void = { _ in }
    /// Whether the submission may take as long as a build; if not, it fails and is to be repeated after the build.
    package var mayWait = true
    /// Where the digests of large files are remembered.
    package var cacheFolder: String?
    /// A version whose files can be read locally.
    var uploaded: (version: DatasetVersionID, snapshot: FolderSnapshot)?
    /// What another program has reported about the versions that it has uploaded.
    var origins: [DatasetVersionID: FolderOrigin] = [:]
}

extension Submission {
    /// Builds the `image` of the source, which needs no other key, unless an equal image exists.
    ///
    /// With `dataset`, the image becomes the newest version of that dataset instead of one of a personal one.
    package func startBuild(into dataset: String?, force: Bool) async throws -> WireImageBuildJob {
        let build: ImageBuild?
        do throws(DocumentProblems) {
            build = try ImageBuild(ofJob: YAMLDocument.read(Array(source.content)), folder: source.workingDirectory)
        } catch {
            throw SubmissionFailure.invalidDocument(source, .local(error.description, problems: error.problems))
        }
        guard let build else { throw SubmissionFailure.usage("name a folder or a git URL to build from") }
        let builder = ImageBuilder(for: self)
        builder.isForced = force
        builder.output = try dataset.map { name in
            if let dataset = DatasetID(text: name) { return dataset }
            throw SubmissionFailure.usage("'\(name.prefix(100))' cannot name an image: \(DatasetID.syntax)")
        }
        return try await builder.start(build)
    }

    /// Waits for a build, and returns it with its version; throws if it has failed.
    package func finish(_ build: WireImageBuildJob) async throws -> WireImageBuildJob {
        try await ImageBuilder(for: self).finish(build)
    }

    func user() async throws -> String? { try await withConnection { $0.user } }

    func transfer(_ name: String) -> DatasetTransfer {
        let transfer = DatasetTransfer(name, sleep: sleep, connect: connect)
        transfer.cacheFolder = builds.cacheFolder
        transfer.report = { [builds] in builds.report(.transfer($0)) }
        return transfer
    }
}

extension RPCFailure {
    /// Converts a problem with local files to an error that every front end can show.
    static func ofLocalFiles<Value>(_ body: () async throws -> Value) async throws -> Value {
        do { return try await body() } catch let error as ContentError { throw local(error.detail) }
    }
}

extension ImageBuilder {
    /// Replaces each `image: {build: ...}` of the documents.
    ///
    /// All builds are started before any is awaited. Only the scope `content` uploads or builds anything; a plan gets
    /// the images that exist already.
    func resolve(_ documents: [WireDocument], scope: AttachmentScope) async throws -> [WireDocument] {
        guard scope != .variables else { return documents }
        let parsed = try documents.map(builds(in:))
        for file in parsed where scope == .content {
            for (_, build) in file?.builds ?? [] where !build.isFollowed { _ = try await start(build) }
        }
        var results = documents
        for case (let index, let file?) in parsed.enumerated() {
            var images: [DocumentWithBuilds.Image?] = []
            for (owner, build) in file.builds {
                images.append(try await image(of: build, for: owner, isPlan: scope != .content, file.canAwaitBuilds))
            }
            guard images.contains(where: { $0 != nil }) else { continue }
            results[index].name += " (with its image)"
            results[index].content = Data(file.text(with: images).utf8)
        }
        return results
    }

    private func builds(in document: WireDocument) throws -> DocumentWithBuilds? {
        guard let root = try? YAMLDocument.read(Array(document.content)) else { return nil }
        let now = Timestamp(seconds: submission.now())
        do { return try DocumentWithBuilds(root, folder: document.workingDirectory, now: now) } catch {
            throw RPCFailure.local(error.description, problems: error.problems)
        }
    }

    private func image(
        of build: ImageBuild,
        for owner: String,
        isPlan: Bool,
        _ canAwait: Bool
    ) async throws -> DocumentWithBuilds.Image? {
        if build.isFollowed {
            return .followed(try await Project(named: owner).dataset(.delivery, of: submission.user()))
        }
        var job = try await isPlan ? existing(build) : start(build)
        if !isPlan, job.version.isEmpty {
            if canAwait { return .awaited(DatasetID(rawValue: job.dataset), job: JobID(rawValue: job.job)) }
            job = try await finish(job)
        }
        guard let version = DatasetReference(text: job.version), let number = version.number else { return nil }
        return .version(DatasetVersionID(version.name, number))
    }
}
