import ClusterState
import Containers
import DatasetFiles
import Datasets
import Files
import JobModel
import Jobs
import LinuxSystem
import Recipes
import ResourceSamples
import Secrets

/// Gives a build's container its source, bases, cache and script, and explains a failure.
struct BuildHook: JobHook {
    let host: any FileHost
    let files: FileService
    let datasets: ContentService
    let secrets: SecretManager
    let caches: BuildCaches
    /// The node's variables for builds, such as those for its site's mirrors.
    let siteEnvironment: [JobSpecification.EnvironmentVariable]

    func applies(to record: JobRecord) -> Bool { record.specification.build != nil }

    func prestart(_ plan: inout ContainerPlan, of record: JobRecord, in context: RunContext) async throws {
        guard let build = try await secrets.specification(of: record).build else { return }
        try await files.requireSpace(for: record.id, keeping: nil)
        let lease = try await caches.acquire(
            for: plan.key.containerID,
            of: record.submitter,
            keepsLayers: context.newestState.hasOwnSource(record)
        )
        var checkout: GitCheckout?
        let source: (manifest: Manifest, folder: String)
        switch build.source {
        case .dataset: source = try await datasets.buildSource(of: record.id)
        case .git(let repository):
            let folder = lease.scratch + "/source"
            try FileSystem.createFolder(folder)
            checkout = try await files.fetchCommit(
                of: repository,
                login: build.login,
                into: folder,
                for: record.id
            )
            source = (try await tryOnThread { try SourceFolder(PathDescriptor(folder)).manifest { _, _ in } }, folder)
            plan.suppliedMounts.append(try Self.mount(folder, at: BuildSettings.sourceFolder))
        }
        let isConfidential = record.specification.allowedSites != nil
        var recipe = try await Self.recipe(build.options, of: source, isConfidential: isConfidential)
        if recipe.lacksGitVersion, case .git(var repository) = build.source {
            repository.reference = checkout?.commit
            var options = build.options
            options.gitVersion =
                try await files
                .gitVersion(of: repository, login: build.login, in: lease.scratch + "/history", for: record.id)
                .flatMap { BuildOptions.isGitVersion($0) ? $0 : nil }
            recipe = try await Self.recipe(options, of: source, isConfidential: isConfidential)
        }
        let incomplete = recipe.readPaths(among: checkout?.incompletePaths ?? [], folder: build.options.folder)
        if !incomplete.isEmpty {
            let message =
                "Submodules and files of Git LFS are not fetched. Build from a local clone, or list in .dockerignore "
                + "what the image does not need"
            guard await context.reportDoubt(Doubt(.input, message, paths: incomplete)) else {
                throw CancellationError()
            }
        }
        if !isConfidential {
            for warning in recipe.warnings.prefix(10) { await context.recordEvent(JobEvent(.warned, warning)) }
        }
        for (index, base) in recipe.bases.enumerated() {
            let access = await files.imageAccess(of: record.id, forBase: base.reference)
            let pulled = try await host.nodeFiles.images.pullBase(base.reference, into: lease.bases, access)
            plan.suppliedMounts.append(try Self.mount(pulled.folder, at: BuildScript.folder(ofBase: index)))
            if record.datasets?.imageDigests.contains(pulled.digest) == false {
                await context.report([.dataset(.reportImage(job: record.id, digest: pulled.digest))])
            }
        }
        if recipe.increment != nil, let layout = try await datasets.lastImage(of: record.id) {
            plan.suppliedMounts.append(try Self.mount(layout, at: IncrementScript.lastImageFolder))
        }
        let script = BuildScript(
            recipe: recipe,
            options: build.options,
            job: plan.specification,
            commit: checkout?.commit,
            siteEnvironment: siteEnvironment,
            authorities: try BundledPrograms.machineCertificates.map { try FileSystem.read($0, limit: 8 << 20) } ?? []
        )
        plan.suppliedMounts.append(try Self.mount(lease.layers, at: BuildScript.cacheFolder, isReadOnly: false))
        // A limit needs the exact size. The last measurement is enough to find who fills the disk.
        let measured = record.specification.container.disk == nil ? nil : await DiskUse.bytes(of: [lease.layers])
        plan.isolation?.buildCache = .init(folder: lease.layers, sizeBefore: measured.map { .bytes($0) } ?? lease.size)
        plan.files += script.files
        plan.specification.command = script.command
        plan.specification.environment = script.environment
    }

    private static func mount(_ folder: String, at target: String, isReadOnly: Bool = true) throws -> SuppliedMount {
        SuppliedMount(folder: try PathDescriptor(folder), target: target, isReadOnly: isReadOnly)
    }

    /// Reads the recipe on a thread of its own, because large files can take minutes.
    private static func recipe(
        _ options: BuildOptions,
        of source: (manifest: Manifest, folder: String),
        isConfidential: Bool
    ) async throws -> Recipe {
        do {
            // The recipe reads only regular files of the manifest, so no link is followed.
            return try await ThreadExecutor.run {
                try await Recipe(options, manifest: source.manifest) { path in
                    try FileSystem.read("\(source.folder)/\(path)", limit: Recipe.fileLimit)
                }
            }
        } catch is RecipeError where isConfidential {
            // A job's message reaches every site, and this one would quote the files.
            throw ContainerError(
                .settingInvalid,
                "Its files define no image.",
                remedy: "`godwit image build` on a copy of them says why."
            )
        }
    }

    func exited(
        _ key: ContainerKey,
        with exit: ClusterModel.ContainerExit,
        lastSample: CgroupSample?,
        in context: RunContext
    ) async -> [Command] {
        guard case .exited = exit, !exit.isSuccess else { return [] }
        let state = await context.newestState
        guard let record = state.job(key.job), record.incarnation == key.incarnation
        else { return [] }
        let job = record.specification
        let secrets = try? await secretValues(of: record)
        let failure = await onThread { BuildFailure(log: host.lastLines(of: key), hiding: secrets ?? []) }
        // The message is not protected as the log is, so it quotes neither restricted data nor that of other users.
        let sentence = failure.message(
            of: job.name,
            showsContent: secrets != nil && state.hasOwnSource(record) && job.allowedSites == nil,
            hasNetwork: !job.hasOnlyLoopback
        )
        return [.flow(.keepOutput(job: key.job, incarnation: key.incarnation, sentence: sentence, time: context.now()))]
    }

    /// The values of a build's environment, arguments and secrets.
    private func secretValues(of record: JobRecord) async throws -> [String] {
        let job = try await secrets.specification(of: record)
        let inputs = try await files.fetchInputs(of: record.id, container: nil, environment: [])
        let contents = inputs.files.compactMap { file -> String? in
            if case .bytes(let bytes, _) = file.content { String(decoding: bytes, as: UTF8.self) } else { nil }
        }
        // Short settings, such as versions, are no secrets, and occur in ordinary lines.
        let settings = (job.environment + (job.build?.options.arguments ?? [])).map(\.value).filter { $0.count >= 8 }
        let logins = siteEnvironment.map(\.value).filter { $0.contains("@") }
        return contents + inputs.environment.map(\.value) + settings + logins
    }

    func cleanup(_ key: ContainerKey, in context: RunContext) async {
        guard await caches.release(key.containerID) else { return }
        // Measuring a large cache takes seconds, for which the job's next attempt need not wait.
        Task.detached(name: "build.caches") { await caches.trim(hasContainer: host.hasIsolatedContainer) }
    }
}

extension ClusterState {
    /// Whether a build reads no dataset of another user, who could end the access or withdraw the files.
    fileprivate func hasOwnSource(_ build: JobRecord) -> Bool {
        (build.datasets?.inputs ?? []).allSatisfy { datasets[$0.name]?.owner == build.submitter }
    }
}
