package import JobModel
package import ClusterState
package import Containers
import Jobs
import LinuxSystem
import HTTPClient
import Replication
import Secrets
import Transport

extension FileService: JobSupplier {
    package func imageAccess(of id: JobID) async -> ImageAccess {
        await imageAccess(for: replica.state.job(id))
    }

    /// The credentials and rules for fetching a base image of a build.
    package func imageAccess(of id: JobID, forBase reference: String) async -> ImageAccess {
        let state = await replica.state
        var access = await imageAccess(for: state.job(id))
        let base = JobSpecification(name: "", kind: .batch, image: .registry(reference: reference))
        do { access.rule = try state.imageRule(for: base, version: nil) } catch { access.denial = error }
        return access
    }

    package func imageAccess(of id: JobID, forExtra image: JobSpecification.ImageSource) async -> ImageAccess {
        let state = await replica.state
        let job = state.job(id)
        var access = await imageAccess(for: job)
        // These describe the main container's image, which is also the only one that other nodes offer.
        access.dataset = nil
        access.upload = nil
        access.fetchFromPeer = nil
        access.needsHealthCheck = false
        access.loginReference = job?.specification.loginReference
        let alone = JobSpecification(name: "", kind: .batch, image: image)
        do { access.rule = try state.imageRule(for: alone, version: nil) } catch { access.denial = error }
        return access
    }

    func imageAccess(for job: JobRecord?) async -> ImageAccess {
        var access = ImageAccess()
        let state = await replica.state
        let policy = state.access
        guard let job else {
            if !policy.imageRules.isEmpty { access.denial = .unknownImage }
            return access
        }
        do { access.rule = try state.imageRule(for: job.specification, version: job.imageVersion) } catch {
            access.denial = error
        }
        if let id = job.imageVersion, let image = state.datasets[id]?.image {
            access.dataset = DatasetImage(image.digest, in: id.name)
        }
        let files = job.specification.files
        access.user = job.submitter
        access.pull = files.pull ?? .newer
        access.needsHealthCheck = job.specification.service?.usesImageHealthCheck == true
        access.reportProgress = { await self.recordEvent(job.id, .fetching("its image", on: self.node, progress: $0)) }
        if job.specification.isPortable, node.owner == nil {
            access.distrustsPin = await replica.state.mayHaveOwnedNodes || !policy.ownerRules.isEmpty
        }
        await restrictConnections(&access, for: job.isolatedOwner)
        if job.specification.isIsolated { access.requireSpace = spaceCheck(of: job.submitter) }
        if let name = files.registryLogin { access.login = (name, { try await self.secret(name, of: job) }) }
        // A node that only fetches the image for another node gets no registry login, so it cannot check for updates.
        if access.login != nil, access.pull == .newer, !job.needsSecretsAndFiles(on: node) { access.pull = .missing }
        if let digest = files.imageDigest {
            access.upload = (
                digest,
                {
                    try await self.withInputProgress("its image", to: job) {
                        try await self.copy(digest, of: job, $0).contentPath
                    }
                }
            )
        } else {
            access.fetchFromPeer = { try await self.fetchImageFromPeer(for: job, pinned: $0, $1) }
        }
        return access
    }

    package func fetchInputs(
        of id: JobID,
        container: String? = nil,
        environment: [JobSpecification.EnvironmentVariable]
    ) async throws -> (files: [ContainerFile], environment: [JobSpecification.EnvironmentVariable]) {
        let job = try await record(id)
        var environment = environment
        var secretFiles = [ContainerFile]()
        let isMain = container == nil
        let uses = job.specification.files.secrets.filter { $0.container == container }
        let names = uses.map(\.name) + [isMain ? job.specification.files.output?.login : nil].compactMap(\.self)
        let values = names.isEmpty ? [:] : try await secrets.secrets(names, of: job)
        for use in uses {
            let value = values[use.name] ?? []
            if let target = use.target {
                secretFiles.append(ContainerFile(.bytes(value, mode: use.mode ?? 0o400), at: target))
            }
            guard let name = use.variable else { continue }
            guard let text = String(validating: value, as: UTF8.self), !value.contains(0) else {
                throw FileProblem(
                    "the secret '\(use.name)' is not text, so no environment variable can hold it; take it as a file with `to`"
                )
            }
            environment.append(.init(name: name, value: text))
        }
        // Check the bucket now rather than after hours of work. Function calls are too short to justify the two extra
        // requests.
        if isMain, !job.role.returnsResult, let output = job.specification.files.output,
            case .storage(let bucket) = output.destination
        {
            let name = output.login ?? ""
            let place = bucket.appending(job.outputSubfolders.joined(separator: "/"))
            try await probe(place, for: job, secret: values[name] ?? [], named: name)
        }
        if isMain, job.stepIndex == 0 { try await probeStageOut(of: job) }
        var files: [ContainerFile] = []
        if isMain, job.call != nil {
            (files, environment) = try await fetchInputs(ofCall: job, environment: environment)
        }
        let variables = Dictionary(environment.map { ($0.name, $0.value) }) { $1 }
        // Later steps get the other inputs from the step before them.
        let isFirstStep = job.stepIndex == 0
        let wanted = try await inputs(of: job) {
            $0.container == container && (isFirstStep || $0.isPinnedByDigest || $0.source == .folder)
        }
        for input in wanted {
            for entry in try await expanded(input, of: job) { files.append(try await file(entry, of: job, variables)) }
        }
        return (files + secretFiles, environment)
    }

    /// Throws if the S3 location for a job's output is not writable, so that the job fails before it starts.
    func probe(_ place: S3Location, for job: JobRecord, secret: [UInt8], named name: String) async throws {
        do {
            try await ObjectStorage(secret: secret, named: name).probe(
                place,
                through: http(storingFor: job),
                retries
            )
        } catch let problem as FileProblem {
            throw ContainerError(.settingInvalid, "Its output cannot be stored in \(place): \(problem).", remedy: "")
        }
    }

    package func sharedFiles(of id: JobID) async throws -> [ContainerFile] {
        let job = try await record(id)
        var files: [ContainerFile] = []
        for input in try await inputs(of: job, where: \.isPinnedByDigest) {
            files.append(try await file(input, of: job, [:]))
        }
        return files
    }

    /// Retries a request while no leader answers, so that an election does not fail a long job.
    package func retryingDuringElections<Value>(_ request: () async throws -> Value) async throws -> Value {
        try await retries.run {
            do { return try await request() } catch let failure as RPCFailure {
                throw FileProblem(failure.message, isTransient: failure.code == .unavailable)
            }
        }
    }

    /// Uploads the files of a folder, and returns the symbolic links, which object storage cannot hold.
    func upload(
        _ folder: String,
        to place: S3Location,
        in storage: ObjectStorage,
        for job: JobRecord
    ) async throws -> [String] {
        let id = job.id
        let http = await http(storingFor: job)
        let entries = try await tryOnThread { try FileSystem.tree(at: folder) }
        let files = entries.filter { $0.status.kind == .file }
        let total = files.reduce(0) { min($0 + min($1.status.size.rawValue, 1 << 60), 1 << 60) }
        // For a function call show only the bucket, because the path contains the input's name, which is private.
        let shownDestination = job.role.returnsResult ? "s3://\(place.bucket)" : "\(place)"
        try await Progress.reporting({ await self.recordEvent(id, .storingOutput(in: shownDestination, progress: $0)) })
        {
            progress in
            var done: Int64 = 0
            for file in files {
                try await storage.put(
                    folder + file.path,
                    at: place.appending(String(file.path.unicodeScalars.dropFirst())),
                    through: http,
                    retries
                ) {
                    done += $0
                    progress.update(done, of: total)
                }
            }
        }
        return entries.filter { $0.status.kind == .symbolicLink }.map { String($0.path.dropFirst()) }
    }

    /// Returns a job's inputs, decrypting their inline texts and URL queries only if some content is not cached.
    private func inputs(of job: JobRecord, where isWanted: (InputFile) -> Bool) async throws -> [InputFile] {
        let storedInputs = job.specification.files.inputs.filter(isWanted)
        let hasUncachedInput = storedInputs.contains { input in
            input.sensitiveField != nil && input.digest.map { store.entry($0, of: job.submitter).hasContent } != true
        }
        guard job.hasEncryptedFields, hasUncachedInput else { return storedInputs }
        return try await secrets.specification(of: job).files.inputs.filter(isWanted)
    }

    func secret(_ name: String, of job: JobRecord) async throws -> [UInt8] {
        try await secrets.secrets([name], of: job)[name] ?? []
    }

    private func file(
        _ input: InputFile,
        of job: JobRecord,
        _ variables: [String: String]
    ) async throws -> ContainerFile {
        try await withInputProgress(input.target, to: job) { progress in
            func inlineFile(_ bytes: [UInt8]) throws -> ContainerFile {
                let text = input.isTemplate ? try InputFile.expandTemplate(bytes, with: variables) : bytes
                return ContainerFile(.bytes(text, mode: input.isExecutable ? 0o755 : 0o644), at: input.target)
            }
            let entry: FileStore.Entry
            switch input.source {
            case .node(let path): return try await stageIn(path, as: input, for: job, progress)
            case .folder, .storageFolder: return ContainerFile(.folder, at: input.target)
            case .text(let text): return try inlineFile(Array(text.utf8))
            case .upload: entry = try await copy(input.digest ?? "", of: job, progress)
            case .url, .storage:
                do { entry = try await download(input, of: job, progress) } catch let problem as FileProblem {
                    // A presigned URL may have expired since the job began, while its previous node still has the file.
                    guard let digest = input.digest,
                        let copy = try? await copy(digest, of: job, progress, tries: TransferRetries(delays: []))
                    else { throw problem }
                    entry = copy
                }
            }
            store.touch(entry)
            if input.isTemplate {
                guard FileSystem.status(entry.contentPath)?.size.rawValue ?? 0 <= InputFile.textLimit else {
                    throw FileProblem("a template has at most 64 KiB; leave `template` out")
                }
                return try inlineFile(FileSystem.read(entry.contentPath))
            }
            var path = entry.contentPath
            if input.unpacks { path = try await store.unpacked(entry) }
            if input.isExecutable { path = try await store.executable(entry) }
            if input.isReadOnly { return ContainerFile(.mounted(path), at: input.target) }
            if input.goesIntoVolume {
                guard input.unpacks else { throw FileProblem("`files.intoVolume` needs a folder; name one in `from`") }
                return ContainerFile(.merged(path), at: input.target)
            }
            return ContainerFile(input.isPinnedByDigest ? .shared(path) : .copy(of: path), at: input.target)
        }
    }

    private func download(_ input: InputFile, of job: JobRecord, _ progress: Progress) async throws -> FileStore.Entry {
        let download = Download(store: store, http: await http(for: job), retries: retries)
        let name = "\(input.login ?? "") \(input.source)"
        let digest = try await download.fetch(name, for: job.submitter, expecting: input.digest, progress) {
            let login = if let name = input.login { try await secret(name, of: job) } else { [UInt8]?.none }
            if case .storage(let place) = input.source {
                return try ObjectStorage(secret: login ?? [], named: input.login ?? "").request("GET", place)
            }
            guard case .url(let url) = input.source else { throw FileProblem("its source is not a URL") }
            var request = HTTPRequest("GET", url)
            request.followsRedirects = true
            request.login = login.map(Self.credentials)
            return request
        }
        return store.entry(digest, of: job.submitter)
    }

    /// Runs the transfer of one input, records its progress in the job's history, and names the input in any error.
    package func withInputProgress<Value>(
        _ what: String,
        to job: JobRecord,
        _ body: (Progress) async throws -> Value
    ) async throws -> Value {
        await limitStorage(of: job.submitter, isLimited: job.specification.isIsolated)
        do {
            return try await Progress.reporting(
                { await self.recordEvent(job.id, .fetching(what, on: self.node, progress: $0)) },
                body
            )
        } catch let error where !(error is RPCFailure || error is CancellationError) {
            let reason = "\(error)".hasSuffix(".") ? "\(error)" : "\(error)."
            throw ContainerError(.imageMissing, "Node \(node) cannot provide \(what): \(reason)", remedy: "")
        }
    }
}
