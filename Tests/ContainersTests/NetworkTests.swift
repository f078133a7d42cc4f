import JobModel
import Containers
import Glibc
import LinuxSystem
import Testing

/// The scenario NetworkedContainers measures the delay for peers, because it can detect a busy machine.
@Suite(.timeLimit(.minutes(5)))
struct NetworkTests {
    static let network = ContainerNetwork(
        address: IPv4Prefix(IPv4Address(rawValue: 0x0A4D_0007), length: 24),
        gateway: IPv4Address(rawValue: 0x0A4D_0001)
    )

    @Test func `A container has its address, the same hardware address everywhere, and leaves nothing`() async throws {
        try await TestBridges.run { bridges in
            try await TestNode.run(bridge: bridges.first) { node in
                let running = try await node.runtime.start(
                    node.request("a-1", ["/probe", "echo"]) {
                        $0.network = Self.network
                        $0.hostname = "own"
                    }
                )
                _ = try await node.line(of: running.id) { $0 == "ready" }
                let client = try await EchoClient(from: bridges.outside, to: Self.network.address.address)
                try await client.flow()
                let neighbours = try await bridges.ip("-n \(bridges.outside) neighbour show")
                #expect(neighbours.contains("02:67:0a:4d:00:07"))
                let hosts = try FileSystem.readText("\(node.folder)/state/containers/a-1/etc/hosts")
                #expect(hosts.contains("10.77.0.7\town\n"))
                let end = try await client.finish()
                #expect(end.fault == nil && end.received == end.sent)
                #expect(try await node.runtime.exit(of: running.id).isSuccess)
                let before = try await bridges.ip("-n \(bridges.first.namespace ?? "") -o link show master br0")
                #expect(before.split(separator: "\n").count == 3, "\(before)")
                try await node.runtime.remove(running.id)
                let after = try await bridges.ip("-n \(bridges.first.namespace ?? "") -o link show master br0")
                #expect(after.split(separator: "\n").count == 2, "\(after)")
                let namespaces = try node.namespaces()
                #expect(namespaces.isEmpty)
            }
        }
    }

    /// A changed MAC address would cut off every peer that has cached the old one.
    @Test(arguments: [false, true])
    func `The bridge keeps its address while containers come and go`(hasOtherPorts: Bool) async throws {
        try await TestBridges.run { bridges in
            let bridge = bridges.first
            let place = bridge.namespace ?? ""
            for (port, last) in [("wire", 1), ("client", 2)] {
                // Such MAC addresses are rare in hardware, but the kernel sometimes generates them.
                let change = hasOtherPorts ? "address fe:ff:00:00:00:0\(last)" : "nomaster"
                try await bridges.ip("-n \(place) link set \(port) \(change)")
            }
            let own = try await bridges.address(of: bridge)
            if hasOtherPorts { #expect(own == "fe:ff:00:00:00:01") }
            try await TestNode.run(bridge: bridge) { node in
                for number in 1...2 {
                    let running = try await node.runtime.start(
                        node.request("a-\(number)", ["/probe", "echo"]) { $0.network = Self.network }
                    )
                    #expect(try await bridges.address(of: bridge) == own)
                    try await node.runtime.kill(running.id)
                    try await node.runtime.remove(running.id)
                    #expect(try await bridges.address(of: bridge) == own)
                }
            }
        }
    }

    @Test func `Adoption unlocks a network that a killed agent left locked`() async throws {
        try await TestBridges.run { bridges in
            try await TestNode.run(bridge: bridges.first) { node in
                let running = try await node.runtime.start(
                    node.request("a-1", ["/probe", "echo"]) { $0.network = Self.network }
                )
                let client = try await EchoClient(from: bridges.outside, to: Self.network.address.address)
                try await client.flow()
                let options = CheckpointOptions(
                    folder: try node.memoryFolder(),
                    postDumpAction: .stayFrozen,
                    tcpEstablished: true
                )
                _ = try await node.runtime.checkpoint(running.id, options)
                #expect(node.runtime.isNetworkLocked(of: running.id))
                try await bridges.ip("netns add \(node.runtime.networkPrefix)gone-1")
                // Another runtime knows nothing of the hold, as after a crash.
                let criu = await NodeFacts.shared.value.criu
                let next = try ContainerRuntime(node.configuration, slice: node.slice, criu: criu)
                #expect(try await next.adopt().map(\.wasThawed) == [true])
                let namespaces = try node.namespaces()
                #expect(namespaces.count == 1, "a namespace that belongs to nothing must go")
                try await client.flow()
                let end = try await client.finish()
                #expect(end.fault == nil && end.received == end.sent)
                try await node.runtime.unlockNetwork(of: running.id)
            }
        }
    }

    @Test(arguments: [
        (nil, "not configured"), ("godwit-none", "no interface godwit-none"), ("lo", "lo is not a bridge"),
    ])
    func `An unusable bridge is reported with a remedy`(name: String?, detail: String) async {
        let report = await ContainerBridge.prerequisiteReport(name)
        #expect(report.name == "network.bridge" && !report.isPresent && !report.isRequired)
        #expect(report.detail == detail)
        #expect(!report.remedy.isEmpty && report.cost.contains("go to other nodes"))
    }

    @Test func `A start without a bridge, or with one that is not there, is refused and leaves nothing`() async throws {
        try await TestNode.run { node in
            let request = node.request("a-1", ["/probe", "wait"]) { $0.network = Self.network }
            let error = await #expect(throws: ContainerError.self) { try await node.runtime.start(request) }
            #expect(error?.code == .settingInvalid && error?.remedy.contains("network.bridge") == true)
        }
        try await TestBridges.run { bridges in
            var bridge = bridges.first
            bridge.name = "br7"
            try await TestNode.run(bridge: bridge) { node in
                let request = node.request("a-1", ["/probe", "wait"]) { $0.network = Self.network }
                let error = await #expect(throws: ContainerError.self) { try await node.runtime.start(request) }
                #expect(error?.reason.contains("find the interface br7") == true)
                let namespaces = try node.namespaces()
                let containers = try FileSystem.list("\(node.folder)/state/containers")
                #expect(namespaces.isEmpty && containers.isEmpty)
            }
        }
    }

    /// Uses UDP, so that retransmissions cannot hide a loss.
    @Test func `Buffered frames are delivered once and in order`() async throws {
        try await TestBridges.run { bridges in
            try await TestNode.run(bridge: bridges.first) { node in
                let running = try await node.runtime.start(
                    node.request("a-1", ["/probe", "datagrams"]) { $0.network = Self.network }
                )
                _ = try await node.line(of: running.id) { $0 == "ready" }
                let texts = (0...20).map { "datagram \($0)" }
                // The first datagram triggers the ARP request.
                try await bridges.send(texts[...0], to: Self.network.address.address)
                _ = try await node.line(of: running.id) { $0 == texts[0] }
                try await node.runtime.lockNetwork(of: running.id)
                try await bridges.send(texts[1...], to: Self.network.address.address)
                let held = try await node.runtime.unlockNetwork(of: running.id)
                #expect(held.frames >= 20 && held.dropped == 0)
                _ = try await node.line(of: running.id) { $0 == texts[20] }
                #expect(try node.runtime.logs(of: running.id).tail(100).lines.map(\.text) == ["ready"] + texts)
            }
        }
    }

    @Test func `A connection loses nothing over checkpoints`() async throws {
        try await TestBridges.run { bridges in
            try await TestNode.run(bridge: bridges.first) { node in
                let running = try await node.runtime.start(
                    node.request("a-1", ["/probe", "echo"]) { $0.network = Self.network }
                )
                let client = try await EchoClient(from: bridges.outside, to: Self.network.address.address)
                let options = CheckpointOptions(folder: try node.memoryFolder(), tcpEstablished: true)
                var held = 0
                for _ in 0..<10 {
                    try await client.flow()
                    let dump = try await node.runtime.checkpoint(running.id, options)
                    #expect(dump.bufferedFrames.dropped == 0)
                    held += dump.bufferedFrames.frames
                }
                #expect(held > 0)
                let end = try await client.finish()
                #expect(end.fault == nil && end.received == end.sent)
            }
        }
    }

    @Test func `Without buffer space, peers recover by retransmission`()
        async throws
    {
        try await TestBridges.run { bridges in
            var bridge = bridges.first
            bridge.frameBufferLimit = .zero
            try await TestNode.run(bridge: bridge) { node in
                let running = try await node.runtime.start(
                    node.request("a-1", ["/probe", "echo"]) { $0.network = Self.network }
                )
                let client = try await EchoClient(from: bridges.outside, to: Self.network.address.address)
                let options = CheckpointOptions(folder: try node.memoryFolder(), tcpEstablished: true)
                var dropped = 0
                for _ in 0..<3 {
                    try await client.flow()
                    let dump = try await node.runtime.checkpoint(running.id, options)
                    #expect(dump.bufferedFrames.frames == 0)
                    dropped += dump.bufferedFrames.dropped
                }
                #expect(dropped > 0)
                let end = try await client.finish()
                #expect(end.fault == nil && end.received == end.sent)
            }
        }
    }

    @Test func `A connection survives an aborted post-copy migration`() async throws {
        try await TestBridges.run { bridges in
            try await TestNode.run(bridge: bridges.first) { node in
                let running = try await node.runtime.start(
                    node.request("a-1", ["/probe", "echo"]) { $0.network = Self.network }
                )
                let client = try await EchoClient(from: bridges.outside, to: Self.network.address.address)
                try await client.flow()
                let folder = try node.memoryFolder()
                try await node.runtime.dumpLazily(running.id, folder: folder, tcpEstablished: true).memory.abort()
                try await node.runtime.thaw(running.id)
                try await node.runtime.unlockNetwork(of: running.id)
                try await client.flow()
                let end = try await client.finish()
                #expect(end.fault == nil && end.received == end.sent)
            }
        }
    }

    /// Uses UDP, so that retransmissions cannot hide a loss.
    @Test func `Frames buffered during a migration reach the destination once and in order`()
        async throws
    {
        try await TestBridges.run { bridges in
            try await TestNode.run(bridge: bridges.first) { one in
                try await TestNode.run(bridge: bridges.second) { two in
                    let (id, next) = (ContainerID(rawValue: "a-1"), ContainerID(rawValue: "a-2"))
                    _ = try await one.runtime.start(
                        one.request("a-1", ["/probe", "datagrams"]) { $0.network = Self.network }
                    )
                    _ = try await one.line(of: id) { $0 == "ready" }
                    let texts = (0...20).map { "datagram \($0)" }
                    try await bridges.send(texts[...0], to: Self.network.address.address)
                    _ = try await one.line(of: id) { $0 == texts[0] }
                    let folder = try one.memoryFolder()
                    let options = CheckpointOptions(folder: folder, postDumpAction: .stayFrozen, tcpEstablished: true)
                    _ = try await one.runtime.checkpoint(id, options)
                    try await bridges.send(texts[1...10], to: Self.network.address.address)
                    var request = RestoreRequest(id: next, image: two.image, folder: folder)
                    request.network = Self.network
                    request.keepsNetworkLocked = true
                    _ = try await two.runtime.restore(request)
                    let held = try await one.runtime.handOverNetwork(of: id)
                    try await two.runtime.inject(held, into: next)
                    try await two.runtime.announce(next)
                    try await two.runtime.unlockNetwork(of: next)
                    try await bridges.send(texts[11...], to: Self.network.address.address)
                    _ = try await two.line(of: next) { $0 == texts[20] }
                    #expect(try two.runtime.logs(of: next).tail(100).lines.map(\.text) == Array(texts[1...]))
                    try await one.runtime.kill(id)
                }
            }
        }
    }

    /// Runs with a full memory copy and with post-copy.
    @Test(arguments: [false, true])
    func `A connection follows its container from node to node`(_ isLazy: Bool) async throws {
        try await TestBridges.run { bridges in
            try await TestNode.run(bridge: bridges.first) { one in
                try await TestNode.run(bridge: bridges.second) { two in
                    var id = ContainerID(rawValue: "a-1")
                    _ = try await one.runtime.start(
                        one.request("a-1", ["/probe", "echo"]) { $0.network = Self.network }
                    )
                    let client = try await EchoClient(from: bridges.outside, to: Self.network.address.address)
                    var moved = 0
                    for round in 0..<(isLazy ? 4 : 6) {
                        let (from, to) = round % 2 == 0 ? (one, two) : (two, one)
                        let next = ContainerID(rawValue: "a-\(round + 2)")
                        try await client.flow()
                        let folder = try from.memoryFolder()
                        var request = RestoreRequest(id: next, image: to.image, folder: folder)
                        request.network = Self.network
                        request.keepsNetworkLocked = true
                        var memory: FrozenMemory?
                        if isLazy {
                            memory = try await from.runtime.dumpLazily(id, folder: folder, tcpEstablished: true).memory
                            request.pages = memory
                        } else {
                            let options = CheckpointOptions(
                                folder: folder,
                                postDumpAction: .stayFrozen,
                                tcpEstablished: true
                            )
                            _ = try await from.runtime.checkpoint(id, options)
                        }
                        _ = try await to.runtime.restore(request)
                        let held = try await from.runtime.handOverNetwork(of: id)
                        moved += held.frames.count
                        try await to.runtime.inject(held, into: next)
                        try await to.runtime.announce(next)
                        try await to.runtime.unlockNetwork(of: next)
                        if let memory {
                            let arrival = await to.runtime.postCopyServer(of: next)?.waitForEnd()
                            if case .complete? = arrival?.0 {} else { Issue.record("\(String(describing: arrival))") }
                            try await memory.complete()
                        }
                        try await from.runtime.kill(id)
                        try await from.runtime.remove(id)
                        id = next
                    }
                    #expect(moved > 0)
                    let end = try await client.finish()
                    #expect(end.fault == nil && end.received == end.sent)
                }
            }
        }
    }
}
