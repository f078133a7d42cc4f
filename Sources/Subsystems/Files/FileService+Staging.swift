import ClusterState
package import Containers
import HTTPClient
package import JobModel
package import Jobs
import LinuxSystem
import Replication
import Secrets
import Synchronization

// File staging: copies a job's inputs from host paths and S3 prefixes, and its `stageOut` files to their destinations.
extension FileService {
    private static let objectLimit = 100_000

    // MARK: Inputs

    /// Copies a host path with the permissions of the job's user, so that the copy can be moved into the container.
    func stageIn(
        _ path: String,
        as input: InputFile,
        for job: JobRecord,
        _ progress: Progress
    ) async throws -> ContainerFile {
        let nodeFiles = try requireNodeFiles()
        let copy = "\(nodeFiles.callsFolder)/\(job.id)/input-\(stableHash((input.container ?? "") + input.target))"
        try await tryOnThread { try FileSystem.removeAll(copy) }
        try FileSystem.createFolder(FileSystem.parent(of: copy), mode: 0o700)
        let state = Shared((byteCount: Int64(0), isCancelled: false))
        let owner = job.submitter
        try await withTaskCancellationHandler {
            try await nodeFiles.userFiles.stageIn(path, to: copy, under: replica.state.securityContext(of: job)) {
                [store] size in
                try store.requireSpace(for: size, of: owner)
                try state.value.withLock {
                    if $0.isCancelled { throw CancellationError() }
                    progress.update($0.byteCount, of: nil)
                    $0.byteCount += size
                }
            }
        } onCancel: {
            state.value.withLock { $0.isCancelled = true }
        }
        var file = ContainerFile(.copy(of: copy), at: input.target)
        file.mayBeMoved = true
        return file
    }

    /// Expands a prefix in object storage to one input per object; returns any other input unchanged.
    func expanded(_ input: InputFile, of job: JobRecord) async throws -> [InputFile] {
        guard case .storageFolder(let place) = input.source else { return [input] }
        return try await withInputProgress(input.target, to: job) { _ in
            let login = if let name = input.login { try await secret(name, of: job) } else { [UInt8]() }
            var listing = try BucketListing(of: place, secret: login, named: input.login ?? "")
            var inputs: [InputFile] = []
            while let page = try await listing.next(through: http(for: job)) {
                inputs += try page.map { try input.entry(named: $0?.name, in: place) }
                guard inputs.count <= Self.objectLimit else {
                    throw FileProblem("\(place) has more than \(Self.objectLimit) objects; pack them into archives")
                }
            }
            guard !inputs.isEmpty else { throw FileProblem("there is no object below \(place)/; check its name") }
            return inputs
        }
    }

    // MARK: Output

    /// Checks that each folder and bucket of `stageOut` is writable, so that the job does not fail after hours of work.
    func probeStageOut(of job: JobRecord) async throws {
        var seen: Set<String> = []
        for output in job.specification.files.stageOut {
            switch output.destination {
            case .node(let path) where seen.insert(FileSystem.parent(of: path)).inserted:
                try await requireNodeFiles().userFiles.stageOut(
                    nil,
                    to: path,
                    under: replica.state.securityContext(of: job)
                )
            case .storage(let place) where seen.insert("\(output.login ?? "") \(place.bucket)").inserted:
                let name = output.login ?? ""
                try await probe(place, for: job, secret: secret(name, of: job), named: name)
            default: break
            }
        }
    }

    /// Copies the files in `folder` that match the job's `stageOut` entries to their destinations.
    package func stageOut(
        _ matches: [OutputPlan.Match],
        from folder: String,
        as run: ResultRun,
        for id: JobID
    ) async throws -> StagingReport {
        let job = try await record(id)
        var outputs = job.specification.files.stageOut
        if outputs.contains(where: { if case .url(_, _?) = $0.destination { true } else { false } }) {
            outputs =
                try await retryingDuringElections { try await secrets.specification(of: job) }.files.stageOut
        }
        let names = Set(outputs.compactMap(\.login)).sorted()
        let logins =
            names.isEmpty ? [:] : try await retryingDuringElections { try await secrets.secrets(names, of: job) }
        var report = StagingReport()
        var displaced: [String: (root: JobOutput.Destination, placement: ResultPlacement)] = [:]
        // The plan has further entries if the job was cancelled after its files were collected for its next step.
        for match in matches where match.entry < outputs.count {
            try Task.checkCancellation()
            let output = outputs[match.entry]
            do {
                let stored = try await store(
                    match,
                    of: output,
                    from: folder,
                    as: run,
                    login: output.login.flatMap { logins[$0] },
                    for: job,
                    &report
                )
                guard let (root, placement) = stored, placement.previous != nil else { continue }
                let key = root.description
                var total = displaced[key]?.placement ?? placement
                if displaced[key] != nil { total.previousBytes += placement.previousBytes }
                displaced[key] = (root, total)
            } catch let error where !(error is CancellationError) {
                // Name the entry by number, because the messages of a site-restricted job are cut off at the first
                // path, so that no file name leaves the site.
                if job.specification.allowedSites != nil {
                    throw FileProblem("entry \(match.entry + 1) of `stageOut` cannot be copied: \(error)")
                }
                throw FileProblem("\(match.path) cannot be copied to \(output.destination.visibleText): \(error)")
            }
        }
        // Only now is all that was moved aside superseded. The history names the first folders only.
        for (index, entry) in displaced.sorted(by: { $0.key < $1.key }).enumerated() {
            await didStore(entry.value.placement, at: entry.value.root, of: job, isReported: index < 3)
        }
        return report
    }

    /// Copies one match, and returns where the files in its way have gone; nil for a URL, which shows none.
    private func store(
        _ match: OutputPlan.Match,
        of output: StagedOutput,
        from folder: String,
        as run: ResultRun,
        login: [UInt8]?,
        for job: JobRecord,
        _ report: inout StagingReport
    ) async throws -> (root: JobOutput.Destination, placement: ResultPlacement)? {
        guard let names = output.names(for: match.path) else {
            throw FileProblem("no name is left without the prefix; shorten the prefix")
        }
        let source = folder + match.source
        let root = output.destination.appending(names.joined(separator: "/"))
        let entries = try await tryOnThread { try FileSystem.tree(at: source) }
        let http = await http(storingFor: job)
        var stored: (root: JobOutput.Destination, placement: ResultPlacement)?
        if case .node(let path) = root {
            let (parent, placement) = try await requireNodeFiles().userFiles.stageOut(
                (source, run),
                to: path,
                under: replica.state.securityContext(of: job)
            )
            report.renamedCount += placement.renamedCount
            stored = (.folder(path: parent), placement)
        } else {
            report.skippedLinks += entries.filter { $0.status.kind == .symbolicLink }.map { match.path + $0.path }
        }
        for entry in entries where entry.status.kind == .file {
            let file = source + entry.path
            let destination = root.appending(entry.path)
            switch destination {
            case .node: break
            case .storage(var place):
                // A PUT without a key would create the bucket.
                guard !place.key.isEmpty else { throw FileProblem("that is a bucket; add the name of the file") }
                let storage = try ObjectStorage(secret: login ?? [], named: output.login ?? "")
                let old = try await storage.head(place, through: http, retries)
                if let old, run.isGood {
                    let name = place.key.unicodeScalars.split(separator: "/").last.map { String($0) } ?? ""
                    let path = entry.path.isEmpty ? "/" + name : entry.path
                    var parent = place
                    parent.key = String(place.key.unicodeScalars.dropLast(path.unicodeScalars.count))
                    var placement = ResultPlacement()
                    let previous = "\(ResultRun.bookFolder)/\(run.previousPath)"
                    placement.previous = previous
                    stored = (.storage(parent), placement)
                    // After an interruption, the object in place is this run's own.
                    if case let aside = parent.appending(previous + path),
                        try await storage.head(aside, through: http, retries) == nil
                    {
                        let size = ByteCount.bytes(max(0, old.headers["content-length"].flatMap { Int64($0) } ?? 0))
                        try await storage.copy(place, of: size, to: aside, through: http, retries)
                    }
                } else if old != nil {
                    place.key += run.failedSuffix
                    report.renamedCount += 1
                }
                try await storage.put(file, at: place, through: http, retries) { _ in }
            case .url: try await put(file, of: entry.status.size, at: destination.text, login: login, through: http)
            }
            report.files.append((match.path + entry.path, destination.visibleText, entry.status.size))
        }
        return stored
    }

    private func put(
        _ file: String,
        of size: ByteCount,
        at url: String,
        login: [UInt8]?,
        through http: any HTTPClient
    ) async throws {
        try await retries.run {
            try await WritePermit.current?.require()
            var request = HTTPRequest("PUT", url)
            request.source = try ObjectStorage.source(file, 0..<size.rawValue)
            request.login = login.map(Self.credentials)
            let answer: HTTPResponse
            do throws(HTTPError) { answer = try await http.send(request) } catch {
                try Task.checkCancellation()
                throw FileProblem(error)
            }
            guard answer.isSuccess else { throw FileProblem(answer) }
        }
    }
}

extension InputFile {
    /// The input for one object of a listing; a name that ends in a slash marks a folder.
    fileprivate func entry(named name: String?, in place: S3Location) throws -> InputFile {
        guard let name,
            name.isEmpty || FunctionCall.Input.isValidName(name.hasSuffix("/") ? String(name.dropLast()) : name)
        else { throw FileProblem("an object below \(place)/ has a name that is not a relative path; rename it") }
        var input = self
        input.source = name.isEmpty || name.hasSuffix("/") ? .folder : .storage(place.appending(name))
        input.target = absolute(name, from: target)
        return input
    }
}

extension StagedOutput.Destination {
    fileprivate func appending(_ path: String) -> Self {
        let names = path.unicodeScalars.split(separator: "/").map { String($0) }
        guard !names.isEmpty else { return self }
        switch self {
        case .node(let folder): return .node(path: absolute(names.joined(separator: "/"), from: folder))
        case .storage(let place): return .storage(place.appending(names.joined(separator: "/")))
        case .url(let address, let query):
            let folder = address.hasSuffix("/") ? address : address + "/"
            return .url(folder + names.map(percentEncoded).joined(separator: "/"), query: query)
        }
    }

    /// The destination without its query, which may hold a token.
    fileprivate var visibleText: String { if case .url(let address, _) = self { address } else { text } }
}
