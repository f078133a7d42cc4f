import ClusterState
import FileJournal
import JobModel
import Placement
import Replication

/// A path on the node that a job uses.
struct RequiredPath: Sendable, Hashable {
    /// How a missing path is interpreted.
    enum Absence: Hashable {
        /// The path is created, or its content is fetched from elsewhere.
        case harmless
        /// A missing path is the node's fault if another node may have the path, and otherwise the job's fault.
        case ambiguous
        /// The storage of this name is not mounted.
        case storage(String)
        /// The path exists, but is not the folder that the job had before; the node may be tried again after a time.
        case otherFolder(OtherFolder, until: ContinuousClock.Instant)
    }

    var key: MountKey
    var path: String
    var absence: Absence
    /// The name of the path or volume in messages to the job's owner.
    var name: String
    /// Whether the job may leave results there.
    var isWritten = false
}

/// A path that a job needs, and that is missing or unresponsive on this node.
struct MountFault: Error, Equatable, CustomStringConvertible {
    var need: RequiredPath
    var state: PathState
    /// The job that needs the path, or its array.
    var job: JobID

    /// The key that the node reports so that the scheduler keeps affected jobs away.
    ///
    /// For a hung mount this is the mount point, which covers every job with a path below it.
    var key: MountKey {
        guard let place = state.mountPoint, need.key == .path(need.path),
            NodePath(place).contains(NodePath(need.path))
        else { return need.key }
        return .path(place)
    }

    var code: Reason.Code {
        switch (state, need.absence) {
        // A failed automount may be a user's typing error, which must not degrade the cluster.
        case (.onMachineDisk, _): .mountMissing
        case (.missing, .ambiguous), (.automountFailed, .ambiguous), (.automountFailed, .harmless): .mountMissing
        case (.present, .otherFolder): .mountMissing
        default: .mountUnavailable
        }
    }

    /// The message for the job's owner.
    var description: String {
        switch (state, need.absence) {
        case (.unresponsive, _): "the file system of \(need.name) is not mounted or does not answer"
        case (_, .otherFolder(let other, _)):
            "\(other). If that node will not return, cancel the job and run `godwit job restart`"
        case (.onMachineDisk, _):
            "\(need.name) is on the disk of an autoscaled machine, and results there would be destroyed with it; "
                + "write to a network file system, a dataset or S3, or mount it read-only"
        case (_, .storage(let storage)): "storage '\(storage)' of \(need.name) is not mounted"
        case (.automountFailed(let place), _):
            "the name is wrong or the file server is down, because the automounter cannot mount \(place)"
        default: "\(need.name) is missing"
        }
    }

    func problem(on node: NodeID) -> Problem {
        let (summary, remedy) =
            switch (state, need.absence) {
            case (.unresponsive(let place), _):
                (
                    "The file system at \(place) is not mounted or does not answer",
                    "Check its server, or mount it again."
                )
            case (_, .otherFolder):
                (
                    "\(need.name) is another folder than on the previous node of job \(job)",
                    "Bring that node back, or cancel the job and run it again with `godwit job restart`."
                )
            case (.onMachineDisk, _):
                ("Results in \(need.name) would be destroyed with the machine", "Mount a network file system there.")
            case (_, .storage(let storage)):
                ("Storage '\(storage)' is not mounted (there is no \(need.path))", "Mount it there.")
            case (.automountFailed(let place), _):
                ("The automounter cannot mount \(place)", "Check the name, the automounter's map and the file server.")
            default: ("There is no \(need.name)", "Mount or create it there.")
            }
        return Problem(
            Reason(code, node: node, job: code == .mountMissing ? job : nil),
            message: "\(summary) on node \(node), so jobs that need it start elsewhere or wait. \(remedy)"
        )
    }
}

extension ClusterState {
    /// The paths that a node touches for a job.
    func requiredPaths(of job: JobRecord, on node: NodeID) -> [RequiredPath] {
        let specification = job.specification
        guard specification.hasContainer else { return [] }
        var written: [String] = specification.mounts.filter { !$0.isReadOnly }.map(\.source)
        written += specification.files.stagedNodePaths.filter(\.isWritten).map(\.path)
        if let folder = specification.outputFolder { written.append(folder) }
        var paths = specification.usedNodePaths.map { path in
            let isRequired =
                specification.image == .rootFolder(path: path) || specification.mounts.contains { $0.source == path }
            return RequiredPath(
                key: .path(path),
                path: path,
                absence: isRequired ? .ambiguous : .harmless,
                name: path,
                isWritten: written.contains(path)
            )
        }
        if specification.runsOnNodeFiles, let context = securityContext(of: job) {
            paths += context.implicitMounts(inAdditionTo: specification.mounts).map {
                RequiredPath(
                    key: .automaticMounts(of: job.submitter),
                    path: $0.source,
                    absence: .harmless,
                    name: $0.source
                )
            }
        }
        if let directory = specification.workingDirectoryOnNode,
            paths.contains(where: { NodePath($0.path).contains(NodePath(directory)) })
        {
            paths.append(
                RequiredPath(
                    key: .path(directory),
                    path: directory,
                    absence: .harmless,
                    name: directory,
                    isWritten: specification.runsOnNodeFiles
                )
            )
        }
        // If the job may not use one of its volumes, no volume is checked here. Starting the job reports that error.
        for (mount, folder) in zip(specification.volumes, (try? volumeFolders(of: job, on: node).get()) ?? []) {
            let key = MountKey.volume(mount.name, of: job.submitter)
            let name = "volume '\(mount.name)'"
            let storage = folder.storage
            paths.append(
                RequiredPath(
                    key: key,
                    path: mountSentinel(storage),
                    absence: .storage(storage.name),
                    name: name,
                    isWritten: !mount.isReadOnly
                )
            )
            if folder.volume.measurement != nil {
                paths.append(RequiredPath(key: key, path: folder.path, absence: .ambiguous, name: name))
            }
        }
        return paths
    }

    /// Whether the fault is the node's and not the job's, and is still relevant.
    func isNodeFault(_ node: NodeID, for fault: MountFault, asking replica: Replica) async -> Bool {
        if case .otherFolder(_, let end) = fault.need.absence {
            guard ContinuousClock.now < end else { return false }
            return (try? await replica.fates(of: [fault.job]))?[fault.job] != .ended
        }
        if case .automountFailed = fault.state {
            // A script gets all folders that are open to its user, but has not asked for them.
            guard let job = job(fault.job), !job.state.isFinal else { return false }
            return fault.need.key != .automaticMounts(of: job.submitter)
        }
        if fault.state == .onMachineDisk {
            return (try? await replica.answer(OtherMountsQuery(job: fault.job), for: node, retries: false)) ?? true
        }
        guard fault.state == .missing else { return fault.state != .present }
        switch fault.need.absence {
        case .harmless, .otherFolder: return false
        case .storage(let name): return volumes.storage(name).map(mountSentinel) == fault.need.path
        case .ambiguous:
            // Without an answer the job waits, which is better than failing it.
            return (try? await replica.answer(OtherMountsQuery(job: fault.job), for: node, retries: false)) ?? true
        }
    }

    /// A path that exists only while the storage is mounted.
    ///
    /// The mount point also exists while nothing is mounted, so the folder created for the first volume is used if
    /// there is one.
    private func mountSentinel(_ storage: VolumeStorage) -> String {
        hasVolumeFolders(on: storage) ? storage.root : storage.path
    }
}

extension ClusterState {
    /// Whether autoscaling destroys a node's disk with the node.
    ///
    /// It does not for a machine that it only switches off, or for a pilot in the allocation of a batch system.
    func destroysDisk(of name: NodeID) -> Bool {
        guard let record = node(name), let settings = machines.settings(of: name) else { return false }
        return settings.nodes.isEmpty && record.allocationEnd == nil
            && !record.allLabels.contains(Label(key: "keeps-files", value: "yes"))
    }
}

extension NodeRecord {
    /// Whether the job could run here, and the node has reported none of its mounts as unavailable.
    func mayHaveMounts(of job: JobRecord) -> Bool {
        let specification = job.specification
        return acceptsAssignments && admits(job) && memory >= job.memoryLimit ?? .zero
            && deviceCount >= specification.resources.gpus
            && UnschedulableReason.violatedConstraint(of: specification, on: self) == nil
            && !UnschedulableReason.isRefused(specification, by: self)
            && job.mounts(among: MountKey.unavailable(by: labels)).isEmpty
    }
}
