internal import Checkpointing
internal import JobModel
internal import FoundationEssentials
internal import Glibc
internal import LinuxSystem
internal import ResourceSamples
internal import Synchronization

extension ContainerRuntime {
    /// The pauses between searches while all blockers are of kinds that pass quickly.
    private static let connectionRetryDelays: [Duration] = [.milliseconds(200), .milliseconds(600), .seconds(1)]

    /// Returns the known blockers for a checkpoint of the container.
    package func checkpointBlockers(of id: ContainerID, tcpEstablished: Bool) async throws -> [CheckpointBlocker] {
        let specification = try existingFolder(of: id).readSpecification()
        try specification.requireEnterable(else: .checkpointObstructed)
        try await waitForStartingCommands(in: id)
        let first = try folder(of: id).readProcess()?.identity.pid ?? 0
        // Sockets can be queried only from inside their network namespace.
        let peers = try? await NetworkNamespace.run(at: "/proc/\(first)/ns/net") { UnixSocketPeers.all() }
        let search = BlockerSearch(
            processes: try ownProcesses(of: id),
            tcpEstablished: tcpEstablished,
            specification: specification,
            refusesStopped: try !isPortable(id) && cgroup(of: id).freezerBlocksPtrace,
            peers: peers ?? nil,
            commandSockets: commandSockets(of: id)
        )
        let hadStartingCommand = try hasStartingCommand(in: id)
        let blockers = search.run()
        guard try hadStartingCommand || hasStartingCommand(in: id) else { return blockers }
        return blockers.map { blocker in
            guard blocker.kind == .externalUnixSocket else { return blocker }
            return CheckpointBlocker(
                kind: blocker.kind,
                process: blocker.process,
                reason: "A `job exec` command or a health check is still starting in the container.",
                remedy: "Try again when it has started."
            )
        }
    }

    /// Throws if a checkpoint is certain to fail.
    ///
    /// The causes include a missing CRIU, unsupported open files, and too little space in `folder`.
    ///
    /// It creates `folder` but does not change the container, so it can be called before the freeze.
    package func requireCheckpointable(
        _ id: ContainerID,
        tcpEstablished: Bool,
        in folder: String,
        withMemory: Bool = true
    ) async throws {
        guard extraContainers(of: id).isEmpty else {
            throw ContainerError(
                .checkpointObstructed,
                "The job has several containers (`init` or `sidecars`).",
                remedy: "Let the program write its own checkpoints."
            )
        }
        try requireCRIU(for: "checkpointed")
        let specification = try existingFolder(of: id).readSpecification()
        try specification.requireEnterable(else: .checkpointObstructed)
        guard Privileges.current.isRoot || specification.isPortable else {
            throw ContainerError(
                .checkpointObstructed,
                "This node's agent is not root, so it cannot checkpoint a job that has a seccomp filter.",
                remedy: "Submit the job with `checkpoint.portable: true`."
            )
        }
        guard specification.interactiveProgram == nil else {
            throw ContainerError(
                .checkpointObstructed,
                "The job's program is attached to a user's terminal or input.",
                remedy: "Run it without -i and -t."
            )
        }
        let files = try processFiles(of: id)
        try await requireReopenable(files, of: id)
        _ = try await PreservedInodes.find(among: files, in: self.folder(of: id))
        var blockers = try await checkpointBlockers(of: id, tcpEstablished: tcpEstablished)
        // A connection within the job has only one known end while it is being opened or closed, and a `job exec`
        // command is connected to runc while it starts. Most copies are short.
        let passing: [CheckpointBlocker.Kind] = [.establishedTCP, .externalUnixSocket, .countedCopy]
        for delay in Self.connectionRetryDelays
        where !blockers.isEmpty && blockers.allSatisfy({ passing.contains($0.kind) }) {
            try await Task.sleep(for: delay)
            blockers = try await checkpointBlockers(of: id, tcpEstablished: tcpEstablished)
        }
        if withMemory { blockers += try spaceBlockers(for: group(of: id), in: folder) }
        guard let first = blockers.first else { return }
        throw ContainerError(
            first.kind == .space ? .diskFull : .checkpointObstructed,
            first.reason,
            remedy: first.remedy,
            details: blockers.map(\.description).joined(separator: "\n")
        )
    }

    /// Takes a checkpoint into a folder.
    ///
    /// The container is frozen while CRIU dumps it and, concurrently, its writable layer is archived, so both show the
    /// same moment. On failure the container keeps running and the folder's content is useless. Cancellation has the
    /// same result, but takes effect only after CRIU has detached, because an interrupted CRIU can corrupt the
    /// processes.
    package func checkpoint(_ id: ContainerID, _ options: CheckpointOptions) async throws -> CheckpointDump {
        let folder = try existingFolder(of: id)
        guard folder.readExit() == nil, let process = folder.readProcess(), process.identity.isAlive else {
            throw ContainerError(
                .containerMissing,
                "The container \(id) has ended, so it cannot be checkpointed.",
                remedy: "Look at how it ended with `godwit job show`."
            )
        }
        try await requireCheckpointable(
            id,
            tcpEstablished: options.tcpEstablished,
            in: options.folder,
            withMemory: options.frozenMemory == nil
        )
        let group = try group(of: id)
        let specification = try folder.readSpecification()
        let cancellation = CancellationFlag()
        // In a user namespace, the mounts that mask folders of /proc and /sys stay in the dump. If they were left out,
        // they would be restored from folders on the node, whose mount flags (such as nodev) CRIU cannot clear in a
        // user namespace.
        let masks = specification.hasUserNamespace ? "" : try maskOptions(of: process.identity.pid)
        let work = Task(name: "checkpoint \(id)") { try await dump(id, folder, group, options, masks, cancellation) }
        return try await withTaskCancellationHandler {
            try await work.value
        } onCancel: {
            cancellation.cancel()
            // Thaw, because CRIU may be waiting for a frozen process, and cannot even be killed in that state.
            if !specification.isPortable, (group as? Cgroup)?.freezerBlocksPtrace == true {
                bestEffort("thaw after a cancellation", of: id) { try unfreeze(id) }
            }
        }
    }

    /// Thaws a container that a checkpoint left frozen, and restores its CPU quota; does nothing for other containers.
    package func thaw(_ id: ContainerID) async throws {
        let folder = try existingFolder(of: id)
        guard let marker = try? FileSystem.readLine(folder.freezeMarker) else { return }
        let group = try group(of: id)
        for pid in (try? group.processes()) ?? [] { TCPRepair.disable(in: pid) }
        // A separate task runs even if the caller is cancelled; the container would otherwise stay disconnected.
        await bestEffort("remove CRIU's firewall rules", of: id) {
            try await Task(name: "thaw.rules") { try await removeLazyDumpRules(of: id) }.value
        }
        do {
            if let quota = Double(marker) { try group.setCPULimit(VCPUCount(quota)) }
            if group is Cgroup, isPortable(id) { try group.signalAll(SIGCONT) }
            try unfreeze(id)
        } catch let error as SystemError {
            if !error.isAbsent { throw ContainerError(error, while: "thawing \(id)") }
        }
        bestEffort("remove the freeze marker", of: id) { try FileSystem.removeAll(folder.freezeMarker) }
    }

    /// Returns CRIU's options for ``MaskedFolders``; empty if the process has exited, which the dump then reports.
    private func maskOptions(of pid: Int32) throws -> String {
        guard let text = try? FileSystem.read("/proc/\(pid)/mountinfo", limit: 64 << 20) else { return "" }
        let mounts = try MountEntry.parse(text.span)
        return MaskedFolders.dumpOptions(mounts: mounts)
    }

    private func dump(
        _ id: ContainerID,
        _ folder: ContainerFolder,
        _ group: any ProcessGroup,
        _ options: CheckpointOptions,
        _ maskOptions: String,
        _ cancellation: CancellationFlag
    ) async throws -> CheckpointDump {
        try withErrorContext("preparing the checkpoint's folder") { () throws(SystemError) in
            for name in ["images", "work", "layer.tar", "container.json"] {
                try FileSystem.removeAll("\(options.folder)/\(name)")
            }
            try FileSystem.createFolder("\(options.folder)/images", mode: 0o700)
            try FileSystem.createFolder("\(options.folder)/work", mode: 0o700)
        }
        let watched = WatchedFiles(
            processes: (try? ownProcesses(of: id)) ?? [],
            root: folder.rootMount,
            upper: folder.upper
        )
        let watchedOptions = await onThread { watched.options() }
        let cgroupOption = CRIUCgroupMounts.option(in: "\(options.folder)/work")
        let specification = try FileSystem.read(folder.configuration, limit: 8 << 20)
        let isPortable = isPortable(id)
        do {
            let quota = try group.cpuQuota()
            // Write the marker before the freeze, so that a restarted agent can thaw the container and restore its
            // quota.
            let marker = "\(quota.map { "\($0.rawValue)" } ?? "none")\n\(options.folder)\n"
            try FileSystem.writePlain(Array(marker.utf8), to: folder.freezeMarker)
            try await lockNetwork(of: id)
            // If the container's traffic is blocked at the bridge, no TCP reset can reach a peer, so CRIU need not kill
            // the container itself. See `blockNetwork(of:)`.
            let isKilledByCRIU = options.isKilledByCRIU && !isNetworkLocked(of: id) && !isPortable
            // With `link-remap`, CRIU makes temporary links to deleted files. Such dumps are rejected afterwards, which
            // is too late if CRIU has killed the container.
            let remapOption = isKilledByCRIU ? "" : "link-remap\n"
            let container = try folder.readSpecification()
            let criuLocksNetwork = needsCRIULock(id, container)
            let dumpOptions =
                criuOptions(locksNetwork: criuLocksNetwork) + options.lazyOptions + watchedOptions + cgroupOption
                + maskOptions + remapOption
            try withErrorContext("writing CRIU's options") { () throws(SystemError) in
                try FileSystem.writePlain(Array(dumpOptions.utf8), to: folder.criuOptions)
            }
            let dumper = Dumper {
                if isPortable { return try await self.dumpPortable(id, folder, options) }
                try await self.dumpProcesses(id, folder, options, isKilledByCRIU: isKilledByCRIU)
            }
            // Start CRIU early, unless connections need further steps between the freeze and the dump.
            if !isKilledByCRIU, !isPortable, !isNetworkLocked(of: id) {
                await dumper.begin(blockedOn: folder.criuOptions)
            }
            let takenAt = WallClock.now()
            let start = MonotonicClock.nanoseconds()
            do {
                try await options.beforeFreeze()
                // Lift the quota first: a throttled process can be frozen only when its next period begins.
                if quota != nil { try group.setCPULimit(nil) }
                try await group.freeze()
                try cancellation.check()
                try dumper.requireStillBlocked(id)
                try await recordDatabases(of: id, in: options.folder + "/images")
            } catch {
                await dumper.abandon()
                throw error
            }
            let frozenAt = MonotonicClock.nanoseconds()
            // The network is cut concurrently, well within the tens of milliseconds that CRIU needs to reach the
            // sockets.
            async let cut: Void = blockNetwork(of: id)
            // Nothing in the container runs and CRIU writes only folders of its own, so the layer is final now.
            async let layer = archiveLayer(folder.upper, to: "\(options.folder)/layer.tar", isPortable: isPortable)
            if isKilledByCRIU { _ = try await layer }
            let dumping: Duration
            do {
                dumping = try await dumper.finish()
                try await verifyDumpedConnections(of: id, after: options, container, wasLocked: criuLocksNetwork)
                try requireNoRemappedLinks("\(options.folder)/images", of: id)
                if options.tcpEstablished { try await saveTranslations(of: id, in: "\(options.folder)/images") }
            } catch {
                _ = try? await layer
                _ = try? await cut
                throw error
            }
            try await cut
            let layerBytes = try await layer
            // A cancellation may have thawed the container during the dump.
            try cancellation.check()
            var held = BufferedFrameStatistics()
            switch options.postDumpAction {
            case .thaw:
                try await thaw(id)
                held = try await unlockNetwork(of: id)
            case .stayFrozen: break
            case .kill: try await kill(id)
            }
            let end = MonotonicClock.nanoseconds()
            if options.postDumpAction == .kill { _ = try await exit(of: id) }
            try FileSystem.writePlain(specification, to: "\(options.folder)/container.json")
            return CheckpointDump(
                folder: options.folder,
                imagesBytes: Self.sizeOfFiles(in: "\(options.folder)/images"),
                layerBytes: layerBytes,
                frozenTime: .nanoseconds(end - start),
                freezeLatency: .nanoseconds(frozenAt - start),
                dumpTime: dumping,
                bufferedFrames: held,
                takenAt: takenAt
            )
        } catch {
            await options.frozenMemory?.take()?.abort()
            await bestEffort("thaw after a failed dump", of: id) { try await thaw(id) }
            await bestEffort("unlock the network", of: id) { try await unlockNetwork(of: id) }
            for name in ["images", "layer.tar", "container.json"] {
                bestEffort("remove a failed dump", of: id) { try FileSystem.removeAll("\(options.folder)/\(name)") }
            }
            if let error = error as? SystemError { throw ContainerError(error, while: "checkpointing \(id)") }
            throw error
        }
    }

    /// Runs `runc checkpoint`, which leaves the container alive unless `isKilledByCRIU` is set.
    ///
    /// To preserve connections, CRIU must kill the container after the layer has been archived. Only CRIU can close a
    /// socket without notifying its peer, and block packets until the restore.
    private func dumpProcesses(
        _ id: ContainerID,
        _ folder: ContainerFolder,
        _ options: CheckpointOptions,
        isKilledByCRIU: Bool
    ) async throws {
        var arguments = runcArguments(log: "\(options.folder)/work/runc.log")
        arguments += [
            "checkpoint", "--image-path", "\(options.folder)/images", "--work-path", "\(options.folder)/work",
        ]
        arguments.append("--file-locks")
        if !isKilledByCRIU, options.frozenMemory == nil { arguments.append("--leave-running") }
        // Always pass this flag. The agent itself rejects disallowed connections before and after the dump.
        arguments.append("--tcp-established")
        if let slot = options.frozenMemory {
            return try await dumpLazily(id, options.folder, arguments, into: slot)
        }
        let result = try await runc.run(
            arguments + [id.rawValue],
            through: FreshProc.launcher,
            environment: criuEnvironment + jobUserVariables(of: id),
            timeout: configuration.checkpointTimeout
        )
        if result.isSuccess { return }
        throw CRIULog.failure(
            .checkpointFailed,
            "The container \(id) could not be checkpointed and keeps running",
            log: "\(options.folder)/work/dump.log",
            complaint: result.errorMessage
        )
    }

    /// Rejects a dump that depends on temporary links, which CRIU created while the writable layer was being archived.
    ///
    /// Links in `/dev` are allowed, because CRIU itself saves `/dev/shm`, which holds named semaphores and shared
    /// memory.
    private func requireNoRemappedLinks(_ images: String, of id: ContainerID) throws {
        guard let bytes = try? FileSystem.read("\(images)/files.img", limit: 256 << 20),
            let name = (try? OpenFiles(bytes))?.temporaryNames.first(where: { !$0.hasPrefix("/dev/") })
        else { return }
        throw ContainerError(
            .checkpointFailed,
            "The container \(id) could not be checkpointed and keeps running: the program holds a file in \(FileSystem.parent(of: name)) open "
                + "whose name was deleted while another name remains.",
            remedy: "Close such files before a checkpoint.",
            details: "CRIU needs \(name)."
        )
    }

    /// Patterns of the temporary mount points that CRIU creates in the container during a dump.
    private var criuFolders: [String] { ["/cr-tmpfs.??????", "/tmp/cr-tmpfs.??????"] }

    /// Whether tar reported changes only in `/` and `/tmp`, where CRIU creates its mount points.
    ///
    /// tar exits with 1 if a file changed or vanished while being read, and with 2 if a file could not be read.
    private func concernsOnlyCRIU(_ result: ProgramResult) -> Bool {
        result.exit == .exited(code: 1)
            && result.errorMessage.split(separator: "\n").allSatisfy {
                $0.contains(": .: file changed") || $0.contains(": ./tmp: file changed") || $0.contains("/cr-tmpfs.")
            }
    }

    /// Archives a writable layer and returns the archive's size; an empty layer produces no file.
    func archiveLayer(_ upper: String, to archive: String, isPortable: Bool) async throws -> ByteCount {
        guard try !FileSystem.list(upper).isEmpty else { return .zero }
        // Keep xattrs, with which overlayfs marks opaque folders (whiteouts are 0:0 devices). Omit `origin`, which
        // refers to inodes of this node's copy of the image.
        let result = try await Tool("tar").run(
            [
                "--create", "--file", archive, "--directory", upper, "--numeric-owner", "--sparse", "--xattrs",
                "--xattrs-include=\(isPortable ? "user.*" : "*")", "--xattrs-exclude=*.overlay.origin",
                "--warning=no-file-ignored", "--exclude=./\(PreservedInodes.prefix)*",
            ] + criuFolders.map { "--exclude=.\($0)" } + ["."],
            timeout: configuration.checkpointTimeout
        )
        guard result.isSuccess || concernsOnlyCRIU(result) else {
            throw ContainerError(
                reportsFullDisk(result.errorMessage) ? .diskFull : .checkpointFailed,
                "The files that the container has written could not be captured: \(lastErrorLine(of: result.errorMessage))",
                remedy: "Free memory or space in \(FileSystem.parent(of: archive)).",
                details: result.errorMessage
            )
        }
        return FileSystem.status(archive)?.size ?? .zero
    }

    /// Returns a blocker if the folder has less free space than the container uses memory.
    private func spaceBlockers(for group: any ProcessGroup, in folder: String) throws -> [CheckpointBlocker] {
        try withErrorContext("making the checkpoint's folder") { () throws(SystemError) in
            try FileSystem.createFolder(folder, mode: 0o700)
        }
        let statistics = try? (group as? Cgroup)?.memoryStatistics()
        guard let memory = statistics.map({ $0.anonymous + $0.shared }) ?? (try? group.makeReader()().memory),
            let space = try? FileSystem.space(at: folder)
        else { return [] }
        let needed = memory + .mebibytes(8)
        if space.available >= needed { return [] }
        return [
            CheckpointBlocker(
                kind: .space,
                process: nil,
                reason: "The checkpoint needs about \(needed) in \(folder), where \(space.available) are free.",
                remedy: "Free memory or space there, or choose another folder for checkpoints in progress."
            )
        ]
    }

    static func sizeOfFiles(in folder: String) -> ByteCount {
        ((try? FileSystem.list(folder)) ?? []).reduce(.zero) {
            $0 + (FileSystem.status("\(folder)/\($1)")?.size ?? .zero)
        }
    }

    /// Options that runc's command line lacks; runc hands this file to CRIU (annotation `org.criu.config`).
    ///
    /// `skip-in-flight` drops connections that the program has not accepted yet; their peers reconnect.
    func criuOptions(locksNetwork: Bool) -> String {
        "ghost-limit \(configuration.deletedFileLimit.rawValue)\nskip-in-flight\n"
            + (locksNetwork ? "" : "network-lock skip\n")
    }
}

/// Records a cancellation for a dump, which may stop only at safe points.
private final class CancellationFlag: Sendable {
    private let isCancelled = Atomic(false)
    func cancel() { isCancelled.store(true, ordering: .releasing) }
    func check() throws { if isCancelled.load(ordering: .acquiring) { throw CancellationError() } }
}
