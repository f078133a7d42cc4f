internal import Checkpointing
internal import JobModel
internal import LinuxSystem

// Preserves TCP connections that have both ends in one container, which needs no opt-in. CRIU dumps and restores one
// end after the other, so packets must be blocked meanwhile. In a container's own network namespace CRIU does that
// itself. On the node's network it adds firewall rules only for the dump, and expects them to still exist at the
// restore.
extension ContainerRuntime {
    /// The connected sockets of a running container.
    func tcpSockets(of id: ContainerID) -> [TCPSocket] {
        BlockerSearch.tcpSockets(of: (try? ownProcesses(of: id)) ?? [])
    }

    /// The connected sockets of `job exec` commands and ssh connections.
    ///
    /// A connection between these and the job, as of `ssh -L`, counts as one within the container. After a restore the
    /// job finds it reset, as if the client had gone.
    func commandSockets(of id: ContainerID) -> [TCPSocket] {
        BlockerSearch.tcpSockets(of: (try? commandProcesses(of: id)) ?? [])
    }

    /// The connected sockets in a dump.
    static func tcpSockets(in images: String) -> [TCPSocket] {
        (try? OpenFiles(FileSystem.read("\(images)/files.img", limit: 256 << 20)))?.tcpSockets ?? []
    }

    /// Whether CRIU is to lock the network for a dump.
    ///
    /// If runc created the namespace, the bridge buffers frames instead, but it cannot block connections within the
    /// container.
    func needsCRIULock(_ id: ContainerID, _ specification: RuntimeSpecification) -> Bool {
        !specification.makesNetwork
            || !TCPSocket.selfContained(of: tcpSockets(of: id) + commandSockets(of: id), hasOwnNetwork: true).isEmpty
    }

    /// Rejects a dump with a connection that cannot be restored, and removes the iptables rules of a post-copy dump.
    ///
    /// The program may have opened such a connection after the check that precedes the dump.
    func verifyDumpedConnections(
        of id: ContainerID,
        after options: CheckpointOptions,
        _ specification: RuntimeSpecification,
        wasLocked: Bool
    ) async throws {
        guard !options.tcpEstablished else { return }
        let sockets = Self.tcpSockets(in: "\(options.folder)/images")
        if options.frozenMemory != nil, !specification.hasOwnNetwork { await unlock(sockets) }
        let ends = sockets + commandSockets(of: id)
        let kept = wasLocked ? TCPSocket.selfContained(of: ends, hasOwnNetwork: specification.hasOwnNetwork) : []
        guard !kept.isSuperset(of: sockets) else { return }
        throw ContainerError(
            .checkpointObstructed,
            "The program opened or closed a TCP connection just as the checkpoint began.",
            remedy: "Try again."
        )
    }

    /// Runs a restore with the packets of the container's internal TCP connections blocked.
    ///
    /// Otherwise the end that is restored first would get a reset, because its peer does not exist yet.
    func lockingConnections(
        in images: String,
        _ specification: RuntimeSpecification,
        during restore: () async throws -> RunningContainer
    ) async throws -> RunningContainer {
        if specification.hasOwnNetwork { return try await restore() }
        let sockets = Array(TCPSocket.selfContained(of: Self.tcpSockets(in: images), hasOwnNetwork: false))
        // Remove the rules of an interrupted attempt, because CRIU deletes each rule only once.
        await unlock(sockets)
        do {
            if let complaint = await changeRules("-I", of: sockets) {
                throw ContainerError(
                    .restoreObstructed,
                    "The job's TCP connections could not be locked for the restore: \(complaint)",
                    remedy: "Check that iptables works on this node."
                )
            }
            let running = try await restore()
            await unlock(sockets)
            return running
        } catch {
            await unlock(sockets)
            throw error
        }
    }

    /// Deletes any firewall rules for these sockets, even if the caller is cancelled.
    func unlock(_ sockets: [TCPSocket]) async {
        guard !sockets.isEmpty else { return }
        _ = await Task(name: "connections.unlock") { await changeRules("-D", of: sockets) }.value
    }

    /// Inserts or deletes the DROP rules for these sockets, and returns an error message on failure.
    ///
    /// CRIU deletes rules of this form before it resumes a program, so none is left if the agent ends meanwhile.
    private func changeRules(_ action: String, of sockets: [TCPSocket]) async -> String? {
        let criuPacketMark = "0xC114"
        func rule(_ chain: String, _ from: TCPSocket.Endpoint, _ to: TCPSocket.Endpoint) -> String {
            "\(action) \(chain) -p tcp -m mark ! --mark \(criuPacketMark) -s \(from.address) --sport \(from.port) "
                + "-d \(to.address) --dport \(to.port) -j DROP\n"
        }
        var complaint: String?
        for (isIPv6, family) in Dictionary(grouping: sockets, by: { $0.local.address.isIPv6 }) {
            let rules = family.map { rule("INPUT", $0.remote, $0.local) + rule("OUTPUT", $0.local, $0.remote) }
            do {
                let result = try await Tool(isIPv6 ? "ip6tables-restore" : "iptables-restore", package: "iptables").run(
                    ["--wait", "--noflush"],
                    environment: criuEnvironment,
                    input: "*filter\n\(rules.joined())COMMIT\n",
                    timeout: .seconds(10)
                )
                if !result.isSuccess { complaint = lastErrorLine(of: result.errorMessage) }
            } catch { complaint = "\(error)" }
        }
        return complaint
    }
}

extension RuntimeSpecification {
    /// Whether the container has its own network namespace.
    var hasOwnNetwork: Bool { linux.namespaces.contains { $0.type == "network" } }
}
