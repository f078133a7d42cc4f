import ClusterState
import Containers
import DatasetFiles
import JobModel
import LinuxSystem
import Recipes
import ResourceSamples

/// Gives a build's container its source, bases, cache and script, and explains a failure.
struct BuildHook: JobHook {
    /// Nil if containers are simulated, and so have no files.
    let host: SystemContainerHost?
    let decrypt: @Sendable (JobRecord) async throws -> JobSpecification

    func prestart(_ plan: inout ContainerPlan, of record: JobRecord, in context: HookContext) async throws {
        guard let host, record.specification.build != nil, let build = try await decrypt(record).build else { return }
        try await host.supplier.requireSpace(for: record.id, keeping: nil)
        let lease = try await host.buildCaches.acquire(
            for: host.ownID(plan.key),
            of: record.submitter,
            keepsLayers: context.newestState.hasOwnSource(record)
        )
        var checkout: GitCheckout?
        let source: (manifest: Manifest, folder: String)
        switch build.source {
        case .dataset: source = try await host.datasets.buildSource(of: record.id)
        case .git(let repository):
            let folder = lease.scratch + "/source"
            try FileSystem.createFolder(folder)
            checkout = try await host.supplier.fetchCommit(
                of: repository,
                login: build.login,
                into: folder,
                for: record.id
            )
            source = (try await tryOnThread { try SourceFolder(PathDescriptor(folder)).manifest { _, _ in } }, folder)
            plan.buildMounts.append(try Self.mount(folder, at: BuildSettings.sourceFolder))
        }
        let isConfidential = record.specification.allowedSites != nil
        var recipe = try await Self.recipe(build.options, of: source, isConfidential: isConfidential)
        if recipe.lacksGitVersion, case .git(var repository) = build.source {
            repository.reference = checkout?.commit
            var options = build.options
            options.gitVersion = try await host.supplier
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
            let access = await host.supplier.imageAccess(of: record.id, forBase: base.reference)
            let pulled = try await host.images.pullBase(base.reference, into: lease.bases, access)
            plan.buildMounts.append(try Self.mount(pulled.folder, at: BuildScript.folder(ofBase: index)))
            if record.datasets?.imageDigests.contains(pulled.digest) == false {
                await context.report([.dataset(.reportImage(job: record.id, digest: pulled.digest))])
            }
        }
        if recipe.increment != nil, let layout = try await host.datasets.lastImage(of: record.id) {
            plan.buildMounts.append(try Self.mount(layout, at: IncrementScript.lastImageFolder))
        }
        let script = BuildScript(
            recipe: recipe,
            options: build.options,
            job: plan.specification,
            commit: checkout?.commit,
            siteEnvironment: host.buildEnvironment,
            authorities: try BundledPrograms.machineCertificates.map { try FileSystem.read($0, limit: 8 << 20) } ?? []
        )
        plan.buildMounts.append(try Self.mount(lease.layers, at: BuildScript.cacheFolder, isReadOnly: false))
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
        in context: HookContext
    ) async -> [Command] {
        guard let host, case .exited = exit, !exit.isSuccess else { return [] }
        let state = await context.newestState
        guard let record = state.job(key.job), record.incarnation == key.incarnation,
            record.specification.build != nil
        else { return [] }
        let job = record.specification
        let secrets = try? await secrets(of: record, from: host)
        let failure = await onThread {
            var position = LogPosition.beginning
            return BuildFailure(log: host.newestOutput(of: key, after: &position).map(\.text), hiding: secrets ?? [])
        }
        // The message is not protected as the log is, so it quotes neither restricted data nor that of other users.
        let sentence = failure.message(
            of: job.name,
            showsContent: secrets != nil && state.hasOwnSource(record) && job.allowedSites == nil,
            hasNetwork: !job.hasOnlyLoopback
        )
        return [.flow(.keepOutput(job: key.job, incarnation: key.incarnation, sentence: sentence, time: context.now()))]
    }

    /// The values of a build's environment, arguments and secrets.
    private func secrets(of record: JobRecord, from host: SystemContainerHost) async throws -> [String] {
        let job = try await decrypt(record)
        let inputs = try await host.supplier.fetchInputs(of: record.id, container: nil, environment: [])
        let files = inputs.files.compactMap { file -> String? in
            if case .bytes(let bytes, _) = file.content { String(decoding: bytes, as: UTF8.self) } else { nil }
        }
        // Short settings, such as versions, are no secrets, and occur in ordinary lines.
        let settings = (job.environment + (job.build?.options.arguments ?? [])).map(\.value).filter { $0.count >= 8 }
        let logins = host.buildEnvironment.map(\.value).filter { $0.contains("@") }
        return files + inputs.environment.map(\.value) + settings + logins
    }

    func cleanup(_ key: ContainerKey, in context: HookContext) async {
        guard let host, await host.buildCaches.release(host.ownID(key)) else { return }
        // Measuring a large cache takes seconds, for which the job's next attempt need not wait.
        Task.detached(name: "build.caches") { await host.trimBuildCaches() }
    }
}

extension ClusterState {
    /// Whether a build reads no dataset of another user, who could end the access or withdraw the files.
    fileprivate func hasOwnSource(_ build: JobRecord) -> Bool {
        (build.datasets?.inputs ?? []).allSatisfy { datasets[$0.name]?.owner == build.submitter }
    }
}

extension SystemContainerHost {
    /// Shrinks the layer caches of builds to their limit.
    func trimBuildCaches() async {
        await buildCaches.trim { [runtime] in runtime.isolation(of: $0) != nil }
    }
}
