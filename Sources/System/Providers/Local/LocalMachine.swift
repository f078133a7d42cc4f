internal import ClusterModel
internal import FoundationEssentials
internal import Glibc
internal import LinuxSystem

/// A simulated machine of the ``LocalProvider``, whose entire state is in its folder.
struct LocalMachine: Sendable {
    /// The machine's lifecycle phase.
    enum Phase: String, Codable { case starting, running, stopping, suspended, removing }

    /// The machine's persistent record, which is written first and removed last so that its resources can always be
    /// found.
    struct Record: Codable, Equatable {
        /// The cluster's ID.
        var owner: String
        var name: String
        var token: String
        /// A random ID that makes the names of its resources outside the folder unique.
        var id: String
        var address: IPv4Address
        var phase: Phase
        /// The machine's agent or, in the `starting` phase, the process that is starting it.
        var process: ProcessIdentity?
    }

    static let recordName = "machine.json"

    let folder: String
    private(set) var record: Record

    var identity: MachineIdentity { MachineIdentity(clusterID: record.owner, name: record.name, token: record.token) }
    var agent: ProcessIdentity? { record.phase == .starting ? nil : record.process }
    /// The name of the machine's network namespace, cgroup and tmpfs folder.
    var resourceName: String { "godwit-machine-\(record.id)" }
    var cgroupParent: String { "/\(resourceName)" }
    var tmpfsFolder: String { "/dev/shm/\(resourceName)" }
    var stateFolder: String { "\(folder)/state" }
    var log: String { "\(folder)/agent.log" }

    var condition: ProviderMachine.Condition {
        switch record.phase {
        case .suspended: return .suspended
        case .stopping, .removing: return .stopping
        case .starting, .running:
            if record.process?.isAlive == true { return .running }
            // Read the record again, because another caller may have stopped the machine in the meantime.
            guard let reloaded = try? LocalMachine(at: folder) else { return .stopping }
            guard reloaded.record == record else { return reloaded.condition }
            return .failed(record.phase == .starting ? "its start was interrupted" : "its agent ended: \(lastLogLine)")
        }
    }

    private var lastLogLine: String {
        guard let file = try? OwnedDescriptor(opening: log, O_RDONLY) else { return "it has no log" }
        // Seek to the last 16 KiB. The seek fails for a shorter file, which is then read from its beginning.
        lseek(file.rawValue, -16384, SEEK_END)
        let line = Programs.lastLine(of: (try? file.read(upTo: 16384)) ?? [])
        return line.isEmpty ? "its log is empty" : line
    }

    /// Records a new phase durably.
    mutating func enter(_ phase: Phase, process: ProcessIdentity?) throws {
        guard (record.phase, record.process) != (phase, process) else { return }
        record.phase = phase
        record.process = process
        try save()
    }

    private func save() throws {
        let bytes = Array(try JSONEncoder().encode(record))
        try FileSystem.writeAtomically(bytes, to: "\(folder)/\(Self.recordName)", mode: 0o600)
    }
}

extension LocalMachine {
    /// Loads the machine in a folder; returns nil if there is none.
    init?(at folder: String) throws {
        let path = "\(folder)/\(Self.recordName)"
        do {
            self.init(folder: folder, record: try JSONDecoder().decode(Record.self, from: Data(FileSystem.read(path))))
        } catch let error as SystemError {
            guard error.code == ENOENT || error.code == ENOTDIR else { throw error }
            return nil
        } catch {
            throw ProviderError(.uncertain, "\(path) is damaged; end that machine's agent and remove its folder")
        }
    }

    static func all(in folder: String) throws -> [LocalMachine] {
        try FileSystem.list(folder).compactMap { try LocalMachine(at: "\(folder)/\($0)") }
    }

    static func make(_ identity: MachineIdentity, address: IPv4Address, in parent: String) throws -> LocalMachine {
        let folder = "\(parent)/\(identity.name)"
        try FileSystem.createFolder(folder, mode: 0o700)
        // Refuse a folder with unrelated files, which would be deleted with the machine.
        guard try FileSystem.list(folder).allSatisfy({ $0.hasPrefix(recordName) }) else {
            throw ProviderError(.refused, "\(folder) holds files that are not a machine's; move them away")
        }
        let record = Record(
            owner: identity.clusterID,
            name: identity.name,
            token: identity.token,
            id: hexDigits(.random(in: .min ... .max), count: 12),
            address: address,
            phase: .starting,
            process: .current
        )
        let machine = LocalMachine(folder: folder, record: record)
        try machine.save()
        return machine
    }
}
