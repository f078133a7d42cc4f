import JobModel
import Glibc
import LinuxSystem

// What an agent that starts finds of the containers of the one before it.
extension ContainerRuntime {
    /// Finds out what has become of every container while no agent looked, and watches those that run.
    ///
    /// One that was left frozen by an interrupted checkpoint runs again with its quota, as soon as what is left of that
    /// checkpoint has ended. Nothing is removed but leftovers of removals.
    ///
    /// Those in `held` are left as they are: whoever froze them may not be the one who may thaw them.
    package func adopt(holding held: Set<ContainerID> = []) async throws -> [AdoptedContainer] {
        let names = try explaining("looking for containers") { () throws(SystemError) in
            try FileSystem.list(configuration.containersFolder)
        }
        var adopted: [AdoptedContainer] = []
        // One time for all: they dump at once.
        let dumpsEnd = MonotonicClock.nanoseconds() + configuration.interruptedDumpTimeout.nanoseconds
        for name in names {
            if name.hasPrefix(".") {
                let leftover = "\(configuration.containersFolder)/\(name)"
                if (try? Mounts.unmountAll(within: leftover)) != nil { try? FileSystem.removeAll(leftover) }
                continue
            }
            adopted.append(try await adopt(ContainerID(rawValue: name), holding: held, dumpsEnd: dumpsEnd))
        }
        await removeStrayNetworks(besides: Set(names))
        let known = Set(names.map { networkPrefix + $0 })
        Mounts.removeShiftedStages { $0.hasPrefix(networkPrefix) && !known.contains($0) }
        return adopted
    }

    private func adopt(
        _ id: ContainerID,
        holding held: Set<ContainerID>,
        dumpsEnd: Int64
    ) async throws -> AdoptedContainer {
        let folder = try folder(of: id)
        let record = folder.readRecord()
        var found = AdoptedContainer(
            id: id,
            state: .lost(reason: "The agent stopped while the container was being set up."),
            image: record?.image.key,
            wasThawed: false
        )
        guard let record else {
            found.mayHaveRun = false
            return found
        }
        found.devices = (record.devices ?? []).compactMap { Int($0) }
        try await InterruptedDump(folder, runc: runc)?.end(by: dumpsEnd)
        try endCommands(in: id)
        // An agent that stopped while runc was at work: the shim goes on, and soon knows.
        if let shim = folder.readShim() {
            let end = MonotonicClock.nanoseconds() + configuration.startTimeout.nanoseconds
            while folder.readProcess() == nil, shim.isAlive, MonotonicClock.nanoseconds() < end {
                // runc and CRIU would wait half a minute for that agent's answers, and hold up this one's start.
                NetworkHook.abandon(in: folder)
                try? FileSystem.writePlain([], to: folder.inspection + ".no")
                try await Task.sleep(for: .milliseconds(10))
            }
        }
        clearSources(of: id)
        if FileSystem.exists(folder.restoreMark) {
            try await group(of: id).kill()
            found.mayHaveRun = false
        } else if let exit = folder.readExit() {
            found.state = .exited(exit)
        } else if awaitsInspection(id) {
            try await kill(id)
        } else if let process = folder.readProcess() {
            if let exit = try await endWithoutMemory(id, folder, process.identity) {
                found.state = .exited(exit)
            } else if process.identity.isAlive {
                // It runs on where it is if that fails.
                try? await repairPlace(of: id, process.identity)
                if record.devices != nil { try? placeDeviceFiles(in: folder) }
                setKillOrder(.withDeadline, of: id)
                if !held.contains(id) {
                    found.wasThawed = FileSystem.exists(folder.freezeMark)
                    try await thaw(id)
                    // A bridge that is not what it was leaves the container cut off, and that is no reason to give it
                    // up.
                    try? await adoptNetwork(of: id)
                }
                watchDisk(of: id, record.isolation)
                watch(id, folder)
                found.state = .running(
                    RunningContainer(
                        id: id,
                        process: process.identity,
                        startedAt: process.startedAt,
                        cgroupPath: record.cgroupPath
                    )
                )
            } else if let shim = folder.readShim(), shim.isAlive {
                // It has just ended; the shim is about to say how.
                found.state = .exited(await watch(id, folder).value)
            } else {
                found.state = .lost(
                    reason: process.identity.boot == Machine.bootID
                        ? "The container and its shim were killed from outside."
                        : "The machine was restarted while the container ran."
                )
            }
        } else {
            found.mayHaveRun = record.boot != Machine.bootID || mayHaveRun(folder)
        }
        return found
    }

    /// Whether one may have run of which no process is on record: its shim is still at it, or it was started, or CRIU
    /// had come far enough.
    private func mayHaveRun(_ folder: ContainerFolder) -> Bool {
        if folder.readShim()?.isAlive == true { return true }
        guard FileSystem.exists(folder.shimSpecification) else { return false }
        let log = "\(folder.criuWork)/restore.log"
        return FileSystem.exists(log) ? CRIULog.mayHaveResumed(log) : true
    }
}
