package import JobModel

/// An entry of the replicated log, with one case for each subsystem.
///
/// A command contains all times and IDs that it needs, so every replay has the same result. It is durable before
/// anything acts on it. The enum is indirect because commands are copied often, and the largest holds a whole job.
package indirect enum Command: Sendable, Equatable {
    /// Another command, with the user or node that it comes from.
    case attributed(AttributedCommand)
    case job(JobCommand)
    /// Arrays, schedules and workflows.
    case flow(FlowCommand)
    case checkpoint(CheckpointCommand)
    /// Replication of checkpoints to other nodes.
    case copy(CopyCommand)
    /// Job control, such as hold and release.
    case steer(JobControlCommand)
    /// Accounts, queues, reservations and node labels.
    case share(ShareCommand)
    /// Autoscaling.
    case machine(MachineCommand)
    case migration(MigrationCommand)
    case node(NodeCommand)
    case site(SiteCommand)
    case network(NetworkCommand)
    case networkPolicy(NetworkPolicyCommand)
    case trust(TrustCommand)
    case access(AccessCommand)
    /// Encryption of secrets for the voters.
    case sealing(SealingCommand)
    case secret(SecretCommand)
    case user(UserCommand)
    case invitation(InvitationCommand)
    case service(ServiceCommand)
    case function(FunctionCommand)
    case gang(GangCommand)
    case dataset(DatasetCommand)
    case volume(VolumeCommand)
    /// Growth of memory limits.
    case memory(MemoryCommand)
    /// Results that may be wrong.
    case doubt(DoubtCommand)
    case trash(TrashCommand)
    /// A command that a feature has added; see ``init(_:)``.
    case feature(AnyFeatureCommand)

    /// Wraps the command of a feature.
    package init(_ command: some FeatureCommand) { self = .feature(AnyFeatureCommand(base: command)) }

    /// The subsystem's own command.
    package var content: any SubsystemCommand {
        switch self {
        case .attributed(let command): command
        case .job(let command): command
        case .flow(let command): command
        case .checkpoint(let command): command
        case .copy(let command): command
        case .steer(let command): command
        case .share(let command): command
        case .machine(let command): command
        case .migration(let command): command
        case .node(let command): command
        case .site(let command): command
        case .network(let command): command
        case .networkPolicy(let command): command
        case .trust(let command): command
        case .access(let command): command
        case .sealing(let command): command
        case .secret(let command): command
        case .user(let command): command
        case .invitation(let command): command
        case .service(let command): command
        case .function(let command): command
        case .gang(let command): command
        case .dataset(let command): command
        case .volume(let command): command
        case .memory(let command): command
        case .doubt(let command): command
        case .trash(let command): command
        case .feature(let command): command.base
        }
    }

    /// The decoder for each stored command name; this traps if two subsystems use the same name.
    private static let decodersByName = Dictionary(
        uniqueKeysWithValues: [
            decoderEntries(Self.attributed), decoderEntries(Self.site),
            decoderEntries(Self.steer), decoderEntries(Self.share), decoderEntries(Self.machine),
            decoderEntries(Self.network),
            decoderEntries(Self.networkPolicy), decoderEntries(Self.user),
            decoderEntries(Self.job), decoderEntries(Self.flow), decoderEntries(Self.checkpoint),
            decoderEntries(Self.copy),
            decoderEntries(Self.migration),
            decoderEntries(Self.node), decoderEntries(Self.trust), decoderEntries(Self.access),
            decoderEntries(Self.sealing),
            decoderEntries(Self.secret), decoderEntries(Self.invitation), decoderEntries(Self.service),
            decoderEntries(Self.function),
            decoderEntries(Self.gang), decoderEntries(Self.dataset), decoderEntries(Self.volume),
            decoderEntries(Self.memory), decoderEntries(Self.doubt),
            decoderEntries(Self.trash),
        ].joined()
    )

    /// The minimum state format in which this command can be applied.
    package var requiredVersion: Int { content.requiredVersion }

    /// When the command was created; nil if it has no timestamp.
    package var time: Timestamp? { content.time }
}

// The subsystem is not encoded, so a command can move to another subsystem without changing its stored form.
extension Command: Codable {
    private typealias CommandDecoder = @Sendable (any Decoder) throws -> Command

    private static func decoderEntries<Content: SubsystemCommand>(
        _ wrap: @escaping @Sendable (Content) -> Command
    ) -> [(String, CommandDecoder)] {
        let reader: CommandDecoder = { wrap(try Content(from: $0)) }
        return Content.CodingKeys.allCases.map { ($0.stringValue, reader) }
    }

    /// The names under which the commands of the core and of features are stored, sorted.
    package static func storedNames(with features: StateExtension) -> [String] {
        (decodersByName.keys + features.commands.flatMap { $0.storedNames }).sorted()
    }

    /// Decodes a command; throws ``UnknownCommand`` for an unknown name, and a `DecodingError` for corrupt data.
    package init(from decoder: any Decoder) throws {
        let keys = try decoder.container(keyedBy: StoredKey.self).allKeys
        guard let name = keys.first?.stringValue, keys.count == 1 else {
            throw DecodingError.dataCorrupted(
                .init(codingPath: decoder.codingPath, debugDescription: "a command has one name, not \(keys.count)")
            )
        }
        if let read = Self.decodersByName[name] {
            self = try read(decoder)
        } else if let type = decoder.features.commands.first(where: { $0.storedNames.contains(name) }) {
            self.init(try type.init(from: decoder))
        } else {
            throw UnknownCommand(name: name)
        }
    }

    package func encode(to encoder: any Encoder) throws { try content.encode(to: encoder) }
}

/// A command that only a newer program knows.
///
/// An agent stops when it reads one from the log, because skipping it would make its state diverge.
package struct UnknownCommand: Error, Sendable, Equatable, CustomStringConvertible {
    /// The command's stored name.
    package var name: String

    package var description: String {
        "the command '\(name)' comes from a newer version of godwitd than this one (\(productVersion)); install the "
            + "version that the other nodes run, nothing is lost meanwhile"
    }
}
