internal import Checkpointing
internal import JobModel
internal import Glibc
internal import LinuxSystem
internal import ResourceSamples
internal import Synchronization

/// The shim's settings for a post-copy restore.
struct PageFetch: Sendable {
    /// The lines to add to the shim's specification.
    var lines: [String]
    /// The socket to the page server; this struct does not own it.
    var socket: Int32
    /// The arguments to prepend to runc's command line.
    var commandPrefix: [String]
}

// Post-copy restores, in which a container resumes before its memory has been copied.
extension ContainerRuntime {
    /// The page server of a container's post-copy restore; nil for other containers, and after a restart of the agent.
    package func postCopyServer(of id: ContainerID) -> PostCopyServer? { postCopyServers.withLock { $0[id] } }

    /// Whether a container whose restore failed may have run for a moment; known until the container is removed.
    package func mayHaveRun(_ id: ContainerID) -> Bool { resumedBeforeFailure.withLock { $0.contains(id) } }

    /// Notes that a container has run, in case the rest of its restore fails.
    package func markAsRun(of id: ContainerID) { resumedBeforeFailure.withLock { _ = $0.insert(id) } }

    func clearRunMark(of id: ContainerID) { resumedBeforeFailure.withLock { _ = $0.remove(id) } }

    /// The CPU time that the restore consumed in the container's cgroup, which is not charged to the job.
    package func restoreTime(of id: ContainerID) -> Duration {
        guard let folder = try? folder(of: id), let line = try? FileSystem.readLine(folder.restoreTime),
            let nanoseconds = Int64(line)
        else { return .zero }
        return .nanoseconds(max(0, nanoseconds))
    }

    /// Why this node cannot do post-copy restores; nil if it can.
    package var postCopyBlocker: String? {
        guard let criu else { return "no CRIU works on this node" }
        guard Privileges.current.isRoot else { return "this node's agent is not root" }
        if let blocker = criu.pageServerProblem { return blocker }
        return NodeProbe.hasUserfaultfd
            ? nil : "this node's kernel has no userfaultfd, or does not let the agent use it"
    }

    /// Why post-copy is impossible specifically for containers with a user namespace; nil if it is possible.
    package var isolatedPostCopyBlocker: String? { criu.flatMap { UserfaultDevice.blocker(criu: $0.tool.path) } }

    /// Has the shim run CRIU's restore, together with the page daemon for a post-copy restore.
    func launchRestore(
        _ request: RestoreRequest,
        _ folder: ContainerFolder,
        _ cgroup: Cgroup
    ) async throws -> RunningContainer {
        let images = "\(request.folder)/images"
        var arguments = ["restore", "--detach", "--image-path", images, "--work-path", folder.criuWork, "--file-locks"]
        arguments.append("--tcp-established")
        let running: RunningContainer
        if let pages = request.pages {
            arguments.append("--lazy-pages")
            running = try await launchLazily(request, pages, arguments, folder, cgroup)
        } else {
            running = try await launch(
                request.id,
                folder,
                cgroup,
                arguments,
                operation: .restore,
                isFenced: request.isFenced,
                keepsMoreLogs: request.keepsMoreLogs
            )
        }
        // All CPU time in the cgroup so far is CRIU's.
        if let spent = try? cgroup.makeSampler().sample().cpuTime {
            bestEffort("record the restore time", of: request.id) {
                try FileSystem.writePlain(Array("\(spent.nanoseconds)\n".utf8), to: folder.restoreTime)
            }
        }
        return running
    }

    private func launchLazily(
        _ request: RestoreRequest,
        _ pages: any PageSource,
        _ arguments: [String],
        _ folder: ContainerFolder,
        _ cgroup: Cgroup
    ) async throws -> RunningContainer {
        guard let criu = criu?.tool.path else { throw missingCRIUError(pages) }
        let server = PostCopyServer(pages, idleLimit: configuration.pageTimeout)
        let daemonEnd = try withErrorContext("preparing to fetch the container's memory") { () throws(SystemError) in
            try OwnedDescriptor.streamPair().take { (agentEnd, daemonEnd) throws(SystemError) in
                try server.begin(on: agentEnd) {
                    folder.readExit() == nil && folder.readProcess()?.identity.isAlive == true
                }
                try FileSystem.writePlain(Array("arriving\n".utf8), to: folder.postCopyMarker)
                return daemonEnd
            }
        }
        let command = [
            criu, "lazy-pages", "--images-dir", "\(request.folder)/images", "--work-dir", folder.criuWork,
            "--page-server", "--ps-socket", "4", "--status-fd", "5", "-v1", "--log-file", "lazy-pages.log",
        ]
        let hasUserNamespace = (try? folder.readSpecification())?.hasUserNamespace == true
        let fetch = PageFetch(
            lines: (UserfaultDevice.pageDaemonPrefix + command).map { "pages-command \($0)" },
            socket: daemonEnd.rawValue,
            commandPrefix: hasUserNamespace ? UserfaultDevice.commandPrefix : []
        )
        postCopyServers.withLock { $0[request.id] = server }
        do {
            return try await launch(
                request.id,
                folder,
                cgroup,
                arguments,
                operation: .restore,
                isFenced: request.isFenced,
                keepsMoreLogs: request.keepsMoreLogs,
                fetching: fetch
            )
        } catch {
            // The page source's error is the root cause, so prefer it to CRIU's.
            throw server.failure ?? error
        }
    }

    private func missingCRIUError(_ pages: any PageSource) -> ContainerError {
        pages.close()
        return ContainerError(.toolMissing, "This node has no CRIU.", remedy: "\(BundledPrograms.remedy()).")
    }

    /// Kills a container whose post-copy restore was cut off by the previous agent's exit.
    ///
    /// Normally its shim has killed it already. Returns nil if all memory had arrived.
    func killIfPostCopyInterrupted(
        _ id: ContainerID,
        _ folder: ContainerFolder,
        _ process: ProcessIdentity
    ) async throws -> ContainerExit? {
        guard FileSystem.exists(folder.postCopyMarker) else { return nil }
        let end = MonotonicClock.nanoseconds() + Duration.seconds(5).nanoseconds
        while process.isAlive, folder.readExit() == nil, MonotonicClock.nanoseconds() < end {
            if !FileSystem.exists(folder.postCopyMarker) { return nil }
            try await Task.sleep(for: .milliseconds(10))
        }
        try await cgroup(of: id).kill()
        var exit = await watch(id, folder).value
        exit.isMemoryLost = exit.isMemoryLost || exit.cause == .signal(SIGKILL) || exit.cause == .unknown
        return exit
    }
}
