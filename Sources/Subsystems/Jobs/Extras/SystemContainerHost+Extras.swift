import ClusterState
import Containers
import JobModel

extension SystemContainerHost: ExtraContainerHost {
    func fetchImage(ofExtra plan: ContainerPlan) async throws -> [String] {
        try await image(ofExtra: plan).volumes ?? []
    }

    func startExtra(_ plan: ContainerPlan) async throws {
        guard let name = plan.extraContainer?.name else { preconditionFailure("the plan is a main container's") }
        try await offloadingBlockingIO(of: plan.specification) { [self] in
            var plan = plan
            let image = try await image(ofExtra: plan)
            if plan.specification.hasFiles {
                let inputs = try await fetchInputs(for: plan)
                plan.files = inputs.files
                plan.specification.environment = inputs.environment
            }
            var request = try await startRequest(plan, image: image)
            request.id = id(plan.key).extra(name)
            try await start(request)
        }
    }

    /// Prepares the image of the container's first start on this node, under the present rules.
    private func image(ofExtra plan: ContainerPlan) async throws -> PreparedImage {
        try plan.securityContext?.check(plan.specification)
        guard let name = plan.extraContainer?.name, let source = plan.extraContainer?.image else {
            return try await prepareImage(plan)
        }
        let job = plan.key.job
        let owners = [job, plan.array ?? job]
        let access = await supplier.imageAccess(of: job, forExtra: source)
        let pinned = owners.lazy.compactMap { self.jobImages.image(of: $0, container: name) }.first
        let image =
            if let pinned {
                try await images.prepare(source, pinned: pinned, under: plan.securityContext, access: access)
            } else {
                try await images.prepare(source, under: plan.securityContext, access: access)
            }
        for owner in owners {
            nodeFiles.pin(pinned ?? image.pin, of: owner, container: name, isStored: image.size > .zero)
        }
        if pinned == nil { await collectImages() }
        return image
    }

    func hasStarted(_ name: String, beside key: ContainerKey) -> Bool { runtime.hasStartedProgram(id(key).extra(name)) }

    func exit(ofExtra name: String, beside key: ContainerKey) async -> ClusterModel.ContainerExit {
        (try? await runtime.exit(of: id(key).extra(name))).map { Self.exit($0) } ?? .lost
    }

    func stopExtras(beside key: ContainerKey, grace: Duration) async {
        await runtime.stopExtraContainers(of: id(key), grace: grace)
    }

    func isWaiting(_ key: ContainerKey) -> Bool { runtime.isWaiting(id(key)) }

    func startProgram(of key: ContainerKey) async throws {
        do { try await runtime.startProgram(of: id(key)) } catch let error as ContainerError where error.code == .fenced
        {
            throw StartFenced()
        }
    }

    func addLogLine(_ text: String, toWaiting key: ContainerKey) { runtime.addLogLine(text, toWaiting: id(key)) }
}
