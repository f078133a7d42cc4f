package import BatchSystem
package import ClusterModel
import FoundationEssentials
import HTTPClient
import LinuxSystem

/// Starts agents as batch jobs (pilots).
///
/// Each pilot has a folder that the compute nodes see, with its ``PilotRecord``, its script and its initial identity
/// file.
package actor SlurmProvider: Provider {
    private let queue: BatchQueue
    private let folder: String
    private let script: PilotScript
    private let now: @Sendable () -> Timestamp
    /// The clusters that had no pilot in the last listing.
    ///
    /// Slurm is not polled for them until a pilot is submitted.
    private var clustersWithoutPilots: Set<String> = []
    /// The time of the last listing whose cancellations were sent.
    ///
    /// Listings are cached, so this avoids repeating the cancellations on every call.
    private var lastHandledListing: Timestamp?

    package init(
        queue: BatchQueue,
        folder: String,
        script: PilotScript = PilotScript(),
        now: @escaping @Sendable () -> Timestamp = { WallClock.now() }
    ) {
        self.queue = queue
        self.folder = folder
        self.script = script
        self.now = now
    }

    package func start(_ machine: MachineIdentity, _ launch: LaunchParameters) async throws(ProviderError) {
        let pilotFolder = try folder(of: machine)
        guard let timeLimit = launch.timeLimit else {
            throw ProviderError(
                .refused,
                "pilots need a time limit: `godwit scale set \(launch.className) --time-limit 4h`"
            )
        }
        var request = BatchRequest(token: machine.batchToken, script: "\(pilotFolder)/pilot.sh", folder: folder)
        request.options = try script.options(for: machine.name, launch, timeLimit: timeLimit)
        request.output = log(of: machine)
        guard record(of: machine) == nil else { return }
        do {
            try FileSystem.createFolder(pilotFolder, mode: 0o700)
            try FileSystem.writeAtomically(launch.identity, to: "\(pilotFolder)/node.pem", mode: 0o600)
            try FileSystem.writeAtomically("{}\n", to: "\(pilotFolder)/agent.yaml", mode: 0o600)
            let text = script.text(launch, timeLimit: timeLimit, folder: pilotFolder)
            try FileSystem.writeAtomically(text, to: request.script, mode: 0o700)
            try FileSystem.removeAll(log(of: machine))
            try store(PilotRecord(since: now()), of: machine)
        } catch {
            bestEffort("remove a pilot's folder") { try FileSystem.removeAll(pilotFolder) }
            throw ProviderError(.refused, "\(error)")
        }
        clustersWithoutPilots.remove(machine.clusterID)
        do {
            let id = try await queue.commands.submit(request)
            // The pilot may have been cancelled meanwhile. If storing the ID fails, the job is still found by its
            // token.
            let isCancelled = record(of: machine)?.isCancelled ?? true
            bestEffort("store a pilot's job ID") {
                try store(PilotRecord(since: now(), id: id, isCancelled: isCancelled), of: machine)
            }
        } catch {
            // If the outcome of the submission is unknown, a later listing shows whether it created a job.
            guard error.kind != .uncertain else { return }
            bestEffort("remove a pilot's folder") { try FileSystem.removeAll(pilotFolder) }
            throw ProviderError(error.kind == .refused ? .refused : .uncertain, error.description)
        }
    }

    package func suspend(_ machine: MachineIdentity) async throws(ProviderError) {
        throw ProviderError(.refused, "a pilot cannot be suspended; set its class with --no-suspend")
    }

    package func destroy(_ machine: MachineIdentity) async throws(ProviderError) {
        let pilotFolder = try folder(of: machine)
        // A pilot without a record may be an orphan, which the next listing finds by its token and cancels.
        var record = record(of: machine) ?? PilotRecord(since: .epoch)
        record.isCancelled = true
        do {
            try FileSystem.createFolder(pilotFolder, mode: 0o700)
            try store(record, of: machine)
            try FileSystem.removeAll("\(pilotFolder)/node.pem")
        } catch {
            // If the job ID is known, cancel the job anyway, so that a full disk cannot keep a pilot running.
            guard record.id != nil else { throw ProviderError(.uncertain, "\(error)") }
        }
        clustersWithoutPilots.remove(machine.clusterID)
        guard let id = record.id else { return }
        do { try await queue.commands.cancel(id) } catch { throw ProviderError(.uncertain, error.description) }
    }

    package func list(of clusterID: String) async throws(ProviderError) -> [ProviderMachine] {
        guard !clustersWithoutPilots.contains(clusterID) else { return [] }
        let listing: BatchQueue.Listing
        do { listing = try await queue.listing() } catch { throw ProviderError(.uncertain, error.description) }
        let activeTokens = listing.jobs.filter { $0.value.contains { !$0.state.isFinal } }.keys
        let tokens = Set(((try? FileSystem.list(folder)) ?? []) + activeTokens).sorted()
        let identities = tokens.compactMap(MachineIdentity.init(batchToken:)).filter { $0.clusterID == clusterID }
        if identities.isEmpty { clustersWithoutPilots.insert(clusterID) }
        var (found, cancellations): ([ProviderMachine], [String]) = ([], [])
        for identity in identities {
            let verdict = (record(of: identity) ?? PilotRecord(since: .epoch)).verdict(
                on: listing.jobs[identity.batchToken] ?? [],
                listedAt: listing.startedAt
            )
            cancellations += verdict.cancellations
            if verdict.canDeleteRecord {
                bestEffort("remove a pilot's folder") { try FileSystem.removeAll(folder(of: identity)) }
            }
            if case .failed(let reason) = verdict.condition {
                found.append(ProviderMachine(identity, .failed(reason + lastLogLine(of: identity))))
            } else if let condition = verdict.condition {
                found.append(ProviderMachine(identity, condition))
            }
        }
        guard !cancellations.isEmpty, lastHandledListing != listing.startedAt else { return found }
        lastHandledListing = listing.startedAt
        // A failed cancellation is retried after the next listing.
        for id in cancellations { await bestEffort("cancel a pilot") { try await queue.commands.cancel(id) } }
        return found
    }

    // MARK: Files

    private func folder(of machine: MachineIdentity) throws(ProviderError) -> String {
        guard MachineIdentity(batchToken: machine.batchToken) == machine else {
            throw ProviderError(.refused, "'\(printable(machine.name))' is not a valid pilot name; use a DNS label")
        }
        return "\(folder)/\(machine.batchToken)"
    }

    /// The path of a pilot's log, which is kept until the next pilot of that name is submitted.
    private func log(of machine: MachineIdentity) -> String { "\(folder)/\(machine.name).log" }

    private func lastLogLine(of machine: MachineIdentity) -> String {
        let path = log(of: machine)
        guard FileSystem.exists(path) else { return "" }
        let line = Programs.lastLine(of: (try? FileSystem.read(path)) ?? [])
        return "; see \(path)" + (line.isEmpty ? "" : ": \(line)")
    }

    private func record(of machine: MachineIdentity) -> PilotRecord? {
        try? JSONDecoder().decode(PilotRecord.self, from: Data(FileSystem.read("\(folder(of: machine))/record")))
    }

    private func store(_ record: PilotRecord, of machine: MachineIdentity) throws {
        let text = String(decoding: try JSONEncoder().encode(record), as: UTF8.self)
        try FileSystem.writeAtomically(text, to: "\(folder(of: machine))/record", mode: 0o600)
    }
}
