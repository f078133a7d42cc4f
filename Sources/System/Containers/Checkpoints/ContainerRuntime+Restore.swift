internal import Checkpointing
internal import FileJournal
internal import JobModel
internal import Glibc
internal import LinuxSystem

extension ContainerRuntime {
    /// Restores a checkpoint as a new container; on failure everything is cleaned up.
    package func restore(_ given: RestoreRequest) async throws -> RunningContainer {
        var completed = given
        completed.suppliedMounts += try given.files.suppliedMounts()
        let request = completed
        try requireCRIU(for: "restored")
        let folder = try folder(of: request.id)
        let cgroup = try cgroup(of: request.id)
        for name in ["images/inventory.img", "container.json"] where !FileSystem.exists("\(request.folder)/\(name)") {
            throw ContainerError(
                .restoreFailed,
                "The checkpoint in \(request.folder) is incomplete: \(name) is missing.",
                remedy: "Restore the previous generation."
            )
        }
        var dumped = try ContainerFolder.readSpecification(at: "\(request.folder)/container.json")
        dumped.mounts = dumped.mounts.replacingSources(of: request.suppliedMounts, with: \.mount.source)
        let networkPath = try request.network.map { NetworkNamespace.path(try newLink(request.id, $0).namespace) }
        var adapted = BundleBuilder.adapt(
            dumped,
            to: folder,
            cgroupPath: cgroup.path,
            networkPath: networkPath
        )
        let devices = try DeviceEdits(request.devices, folders: configuration.cdiFolders)
        if !request.devices.isEmpty { try RestoredDevices(devices, replacing: dumped, in: &adapted) }
        let specification = adapted
        try specification.process.requireAllowedPrivileges(allowing: configuration.allowedCapabilities)
        try BundleBuilder.requireMountSources(specification, in: folder)
        // Select the mounts to check against the path rules. Device mounts are exempt, because the node chose them.
        let jobSources = request.mounts.map(\.source)
        let supplied = request.suppliedMounts.map(\.mount.target)
        let deviceSources: [String] = devices.mounts.map(\.source) + devices.nodes.map(\.path) + ["/dev/null"]
        let mounts = specification.nodeMounts(excluding: folder).filter {
            if deviceSources.contains($0.source), !jobSources.contains($0.source) { return false }
            if supplied.contains($0.target) { return false }
            // Check a mount that the agent supplied at the dump but no longer supplies, so that it is rejected.
            if $0.source.hasPrefix(configuration.stateFolder + "/") { return true }
            return request.securityContext == nil || jobSources.contains($0.source)
                // The user may have lost access to a folder since the job started.
                || request.image.key.isNodeRoot && !NodeRootImage.mounts.map(\.source).contains($0.source)
        }
        let paths = try MountSources(
            image: request.image,
            mounts: mounts,
            supplied: request.suppliedMounts,
            by: userFiles.pathGuard(request.securityContext)
        )
        let map = try layerMap(restoring: specification)
        return try await removingOnFailure(request.id) {
            try folder.create(
                image: request.image,
                hostname: specification.hostname,
                network: request.network,
                nameServerFile: configuration.nameServerFile,
                isIsolated: request.isolation != nil,
                memberHosts: request.member?.hosts ?? ""
            )
            try await UserDatabase.write(for: specification, in: folder)
            try await prepareStreams(request.earlierOutput, request.followedOutput, in: folder)
            if let amount = request.memoryReservation { try MemoryReservation(in: folder).create(amount) }
            try startTracker(request.tracking, in: folder)
            await restoreTranslations(from: "\(request.folder)/images", of: request.id, request.network)
            // Buffer incoming frames, which would be answered with a reset until the sockets are restored.
            if !specification.makesNetwork {
                try await makeNetwork(request.network, of: request.id, isHeld: request.buffersFrames)
            }
            if FileSystem.exists("\(request.folder)/layer.tar") {
                try await unpackLayer("\(request.folder)/layer.tar", into: folder.upper)
            }
            try await LayerWriter(folder: folder, image: request.image.rootFolder, specification: specification).put(
                request.files
            )
            let databases = try await PreservedInodes.restore(from: request.folder + "/images", in: folder) {
                try paths.mountRoot(of: request.image, in: folder, mappedBy: map)
            }
            defer { withExtendedLifetime(databases) {} }
            let record = ContainerFolder.Record(
                image: request.image,
                cgroupPath: cgroup.path,
                stopSignal: InitProcess.stopSignal(of: specification.process.args) ?? request.stopSignal
                    ?? request.image.stopSignal,
                devices: request.devices.isEmpty ? nil : request.devices.map { String($0.number) },
                network: request.network,
                isolation: request.isolation
            )
            let maskOptions = try withErrorContext("preparing the restore") { () throws(SystemError) in
                try MaskedFolders.restoreOptions(in: folder)
            }
            try folder.write(
                record,
                specification,
                criuOptions: criuOptions(locksNetwork: !specification.makesNetwork) + maskOptions
                    + cgroupAndProfileOptions(cgroup)
            )
            defer { clearSources(of: request.id) }
            try stage(specification, paths, of: request.id, hasNetworkHook: specification.makesNetwork, isRestore: true)
            try prepareOpenFiles("\(request.folder)/images/files.img", specification, in: folder)
            if map != nil { try openImages(in: request.folder) }
            // The job may have been cancelled long ago, while a file server blocked one of the steps.
            try Task.checkCancellation()
            func run() async throws -> RunningContainer {
                try await failingOnForeignLock(in: request.id) {
                    try await restoreInspected(request, as: paths.unixUser, folder, cgroup)
                }
            }
            let running: RunningContainer
            do {
                running =
                    specification.makesNetwork
                    ? try await settingUpNetwork(
                        request.network,
                        of: request.id,
                        isHeld: request.buffersFrames,
                        during: run
                    )
                    : try await lockingConnections(in: "\(request.folder)/images", specification, during: run)
            } catch {
                if CRIULog.mayHaveResumed("\(folder.criuWork)/restore.log") { markAsRun(of: request.id) }
                throw error
            }
            // The container has run, even if a later step fails.
            markAsRun(of: request.id)
            try requireCgroup(of: running, in: cgroup)
            if record.devices != nil { try createDeviceFiles(in: folder) }
            if request.buffersFrames, !request.keepsNetworkLocked {
                try await announce(request.id)
                try await unlockNetwork(of: request.id)
            }
            try cgroup.setLimits(weight: request.cpuAllocation, cpu: request.cpuLimit, memory: request.memoryLimit)
            setOOMPriority(request.oomPriority, of: request.id)
            watchDisk(of: request.id, request.isolation)
            clearRunMark(of: request.id)
            return running
        }
    }

    /// Keeps CRIU from restoring the cgroup and the AppArmor profile that the container had where it was dumped.
    private func cgroupAndProfileOptions(_ cgroup: Cgroup) -> String {
        // runc tells CRIU the new cgroup's path only on cgroup v1, so on v2 it is passed here.
        let root = cgroup.hierarchy.mode == .v2 ? "cgroup-root \"\(cgroup.path)\"\n" : ""
        // The dumped AppArmor profile may not be loaded on this node. With `none:` the processes inherit runc's
        // profile, as they do in a normal start.
        let hasAppArmor = FileSystem.exists("/sys/kernel/security/apparmor")
        return root + (hasAppArmor ? "lsm-profile none:\n" : "")
    }

    /// Patches CRIU's list of open files for the restore; see ``OpenFiles/prepareForRestore(sizeNow:isCompared:)``.
    func prepareOpenFiles(_ path: String, _ specification: RuntimeSpecification, in folder: ContainerFolder) throws {
        // Leave a malformed list for CRIU to report.
        guard let bytes = try? FileSystem.read(path, limit: 256 << 20), var files = try? OpenFiles(bytes) else {
            return
        }
        func mount(of name: String) -> RuntimeSpecification.Mount? {
            specification.mounts.filter { $0.type == "bind" && name.hasPrefix($0.destination + "/") }
                .max { $0.destination.count < $1.destination.count }
        }
        let isTracked = folder.tracker.exists
        let isChanged = files.prepareForRestore { name in
            guard let mount = mount(of: name) else { return nil }
            let place = mount.source + name.dropFirst(mount.destination.count)
            let status =
                FileSystem.status(place)
                ?? (try? specification.process.user.withCredentials { FileSystem.status(place) })
            return status.map { UInt64(max(0, $0.size.rawValue)) }
        } isCompared: { name in
            isTracked && mount(of: name)?.options.contains("rw") == true
        }
        guard isChanged else { return }
        try withErrorContext("preparing the restore") { () throws(SystemError) in
            try FileSystem.writePlain(files.bytes, to: path)
        }
    }

    func unpackLayer(_ archive: String, into upper: String, isPortable: Bool = false) async throws {
        let file = try withErrorContext("opening the checkpoint's files") { () throws(SystemError) in
            try PathDescriptor(archive)
        }
        let result = try await Extractor(into: upper, timeout: configuration.checkpointTimeout)
            .unpackLayer(file, isPortable: isPortable)
        if result.isSuccess { return }
        throw ContainerError(
            reportsFullDisk(result.errorMessage) ? .diskFull : .restoreFailed,
            "The files of the checkpoint could not be unpacked: \(lastErrorLine(of: result.errorMessage))",
            remedy: "Free space in \(configuration.stateFolder), or restore the previous generation.",
            details: result.errorMessage
        )
    }

    // MARK: Error messages

    /// Builds the error for a failed launch from the logs of runc and CRIU.
    func failure(of operation: Operation, _ folder: ContainerFolder, shimMessage: String) -> ContainerError {
        let log = (try? FileSystem.readText(folder.runtimeLog, limit: 1 << 20)) ?? ""
        let message = folder.withNamedSources(RuntimeLog.lastError(in: log) ?? shimMessage)
        switch operation {
        case .start(let request): return RuntimeLog.explain(message, request)
        case .restore:
            return CRIULog.failure(
                .restoreFailed,
                "The checkpoint could not be restored",
                log: "\(folder.criuWork)/restore.log",
                complaint: message
            )
        }
    }
}
