package import Containers
package import JobModel
import Logging
import Tunnels

extension SystemContainerHost: NetworkHost {
    package func containerAddresses() async throws -> Set<IPv4Address> { Set(try await runtime.addresses().values) }

    package func lockNetwork(_ key: ContainerKey) async throws { try await runtime.lockNetwork(of: id(key)) }

    package func handOverNetwork(_ key: ContainerKey) async throws -> BufferedFrames {
        try await runtime.handOverNetwork(of: id(key))
    }

    package func forgetTranslations(_ key: ContainerKey) async { await runtime.forgetTranslations(of: id(key)) }

    package func dropOutgoingFrames(_ key: ContainerKey) async throws { try await runtime.blockNetwork(of: id(key)) }

    package func inject(_ held: BufferedFrames, into key: ContainerKey) async throws {
        try await runtime.inject(held, into: id(key))
    }

    package func announce(_ key: ContainerKey) async throws { try await runtime.announce(id(key)) }

    package func unlockNetwork(_ key: ContainerKey) async throws {
        let held = try await runtime.unlockNetwork(of: id(key))
        guard held.dropped > 0 else { return }
        logger.warning(
            "container.frames.dropped",
            metadata: [
                "container": "\(key)", "dropped": "\(held.dropped)", "held": "\(held.frames)",
                "remedy": "raise network.holdBuffer",
            ]
        )
    }
}

extension SystemContainerHost {
    func network(of plan: ContainerPlan) throws -> ContainerNetwork? {
        var network = plan.network
        if network?.routed != nil { network?.searchDomain = try plan.nameOwner.map(userDomains.domain) }
        return network
    }
}
