internal import ClusterModel

// The promises of a `CloudProvider`.
extension ProviderContract {
    /// Its ports are open only to addresses that are reserved for documentation.
    private var network: CloudNetwork {
        let ports = [
            CloudNetwork.OpenPort(transport: .tcp, port: 22, source: "192.0.2.0/24"),
            CloudNetwork.OpenPort(transport: .udp, port: 7421, source: "198.51.100.0/24"),
        ]
        return CloudNetwork(owner: owner, name: "contract", subnet: "10.250.0.0/24", openPorts: ports)
    }

    /// Returns the options that put a machine into the network.
    func testNetwork(_ cloud: any CloudProvider, options: [String: String]) async throws(Failure) -> [String: String] {
        try await step("A network is made once, and its ports can change") {
            var earlier = network
            earlier.openPorts[0].port = 2222
            let placement = try await repeating { try await cloud.createNetwork(earlier, options: options) }
            let again = try await repeating { try await cloud.createNetwork(network, options: options) }
            try require(again == placement, "it returned \(placement), and then \(again)")
            try await repeating {
                let found = try await cloud.resources(of: owner).filter { $0.kind == .network }
                try awaiting(found.map(\.name) == [network.name], "the networks are \(found)")
            }
            return placement
        }
    }

    /// Begins with `successor` running and `second` suspended.
    func testResources(_ cloud: any CloudProvider, _ launch: LaunchParameters) async throws(Failure) {
        func addresses(isPublished: Bool) async throws -> MachineAddresses? {
            try await repeating {
                let found = try await cloud.addresses(of: successor)
                let isRight = found != nil && (found?.external != nil) == isPublished
                try awaiting(isRight, "its addresses are \(Self.text(found))")
                return found
            }
        }
        try await step("A machine has a public address only when it is published") {
            let gone = try await repeating { try await cloud.addresses(of: first) }
            try require(gone == nil, "a destroyed machine has \(Self.text(gone))")
            _ = try await addresses(isPublished: false)
            for _ in 0..<2 { try await repeating { try await cloud.publish(successor, in: network) } }
            _ = try await addresses(isPublished: true)
            let found = try await repeating { try await cloud.resources(of: owner) }.filter { $0.kind == .address }
            try require(found.count <= 1, "one machine has \(found)")
        }
        try await step("A machine keeps its addresses through a suspension") {
            let before = try await addresses(isPublished: true)
            try await repeating { try await provider.suspend(successor) }
            try await expect([successor: .suspended, second: .suspended])
            var waking = launch
            waking.isResuming = true
            try await repeating { try await provider.start(successor, waking) }
            try await expect([successor: .running, second: .suspended])
            let after = try await addresses(isPublished: true)
            try require(after == before, "\(Self.text(before)) became \(Self.text(after))")
        }
        try await step("A machine starts from an image, after its source is destroyed") {
            var fromImage = launch
            fromImage.options["image"] = try await repeating {
                try await cloud.createImage("contract", from: second)
                let found = try await cloud.resources(of: owner).filter { $0.kind == .image }
                try require(found.count <= 1, "a repeated call has made \(found)")
                try awaiting(found.first?.isReady == true, "the image is not ready")
                return found.first?.id
            }
            try await repeating { try await provider.destroy(second) }
            try await expect([successor: .running])
            try await repeating { try await provider.start(copy, fromImage) }
            try await expect([successor: .running, copy: .running])
        }
        try await step("A route is set, also twice, and moves to another machine") {
            for machine in [successor, successor, copy] {
                try await repeating { try await cloud.route("10.251.0.0/24", through: machine, in: network) }
            }
        }
        try await step("Another owner neither sees nor removes the resources") {
            // Without machines nothing is in use, so a removal that ignores the owner would succeed.
            for machine in [successor, copy] { try await repeating { try await provider.destroy(machine) } }
            try await expect([:])
            let foreign = try await repeating { try await cloud.resources(of: stranger.clusterID) }
            try require(foreign.isEmpty, "it sees \(foreign)")
            let before = try await repeating { try await cloud.resources(of: owner) }
            for resource in before { try await repeating { try await cloud.remove(resource, of: stranger.clusterID) } }
            let after = try await repeating { try await cloud.resources(of: owner) }
            let lost = before.filter { resource in !after.contains { $0.id == resource.id } }
            try require(lost.isEmpty, "it has removed \(lost)")
        }
    }

    func removeResources(_ cloud: any CloudProvider) async throws {
        try await repeating {
            // Only the test's own, even if a faulty provider lists others.
            let left = try await cloud.resources(of: owner).filter { $0.name.hasPrefix("contract") }
            for kind in CloudResource.Kind.allCases {
                for resource in left where resource.kind == kind {
                    for _ in 0..<2 { try await cloud.remove(resource, of: owner) }
                }
            }
            try awaiting(left.isEmpty, "it still lists \(left)")
        }
    }

    private static func text(_ addresses: MachineAddresses?) -> String {
        "\([addresses?.internal, addresses?.external].compactMap { $0?.description })"
    }
}
