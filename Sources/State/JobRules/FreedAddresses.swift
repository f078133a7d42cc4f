import JobModel

/// The addresses of the cluster network that have become free most recently, oldest first.
///
/// Clients keep addresses that they have resolved. These are therefore handed out again only when no other is free.
package struct FreedAddresses: Sendable, Codable, Equatable {
    /// How many addresses of each kind are remembered.
    static let limit = 1024

    private var containers: [IPv4Address] = []
    /// The values of ``ServiceStatus/addressIndex``.
    private var services: [Int] = []

    package init() {}

    /// Remembers the addresses that a record has given up in a transition.
    mutating func add(heldBy old: JobRecord, butNotBy new: JobRecord) {
        guard !old.state.isFinal else { return }
        if let address = old.address, address.isRouted, new.state.isFinal || new.address != address {
            add(address.address)
        }
        if new.state.isFinal, let index = old.service?.addressIndex { Self.append(index, to: &services) }
    }

    mutating func add(_ address: IPv4Address) { Self.append(address, to: &containers) }

    /// The address for a new container; nil if all are in use.
    func nextAddress(in network: NodeNetwork, used: Set<IPv4Address>) -> IPv4Address? {
        network.lowestFree(except: used.union(containers))
            ?? containers.first { network.isAssignable($0) && !used.contains($0) }
    }

    /// The index of the stable address for a new service; nil if all are in use.
    func nextIndex(below count: Int, used: Set<Int>) -> Int? {
        let avoided = used.union(services)
        return (0..<count).first { !avoided.contains($0) } ?? services.first { $0 < count && !used.contains($0) }
    }

    private static func append<Value: Equatable>(_ value: Value, to list: inout [Value]) {
        list.removeAll { $0 == value }
        if list.count >= limit { list.removeFirst() }
        list.append(value)
    }
}
