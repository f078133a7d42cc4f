import ClusterState

/// The cases of `Command`; a new one does not compile until ``RandomCluster/draw(_:)`` has it.
enum CommandFamily: CaseIterable {
    case attributed, job, flow, checkpoint, copy, steer, share, machine, migration, node, site, network, networkPolicy
    case trust, access, sealing, secret, user, invitation, service, function, gang, dataset, volume, memory
    case doubt, trash, feature

    init(_ command: Command) {
        switch command {
        case .attributed: self = .attributed
        case .job: self = .job
        case .flow: self = .flow
        case .checkpoint: self = .checkpoint
        case .copy: self = .copy
        case .steer: self = .steer
        case .share: self = .share
        case .machine: self = .machine
        case .migration: self = .migration
        case .node: self = .node
        case .site: self = .site
        case .network: self = .network
        case .networkPolicy: self = .networkPolicy
        case .trust: self = .trust
        case .access: self = .access
        case .sealing: self = .sealing
        case .secret: self = .secret
        case .user: self = .user
        case .invitation: self = .invitation
        case .service: self = .service
        case .function: self = .function
        case .gang: self = .gang
        case .dataset: self = .dataset
        case .volume: self = .volume
        case .memory: self = .memory
        case .doubt: self = .doubt
        case .trash: self = .trash
        case .feature: self = .feature
        }
    }
}

extension RandomCluster {
    /// A command that may or may not make sense now; nil when there is nothing that it could name.
    func draw(_ family: CommandFamily) -> Command? {
        switch family {
        case .attributed: .attributed(attributedCommand())
        case .job: jobCommand().map(Command.job)
        case .flow: flowCommand().map(Command.flow)
        case .checkpoint: checkpointCommand().map(Command.checkpoint)
        case .copy: copyCommand().map(Command.copy)
        case .steer: steerCommand().map(Command.steer)
        case .share: .share(shareCommand())
        case .machine: .machine(machineCommand())
        case .migration: migrationCommand().map(Command.migration)
        case .node: .node(nodeCommand())
        case .site: .site(siteCommand())
        case .network: .network(networkCommand())
        case .networkPolicy: .networkPolicy(networkPolicyCommand())
        case .trust: .trust(trustCommand())
        case .access: .access(accessCommand())
        case .sealing: .sealing(sealingCommand())
        case .secret: .secret(secretCommand())
        case .user: .user(userCommand())
        case .invitation: .invitation(invitationCommand())
        case .service: serviceCommand().map(Command.service)
        case .function: functionCommand().map(Command.function)
        case .gang: gangCommand().map(Command.gang)
        case .dataset: .dataset(datasetCommand())
        case .volume: .volume(volumeCommand())
        case .memory: memoryCommand().map(Command.memory)
        case .feature: deliveryCommand()
        case .doubt: doubtCommand().map(Command.doubt)
        case .trash: trashCommand().map(Command.trash)
        }
    }
}
