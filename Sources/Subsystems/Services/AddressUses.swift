package import JobModel
import Synchronization

/// The stable addresses that this node's clients have used since its last report.
package final class AddressUses: Sendable {
    private let addresses = Mutex<Set<IPv4Address>>([])
    /// Yields when a report should be sent at once.
    let reportRequests = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))

    package init() {}

    /// Notes that a client has used an address, or waits at it.
    package func add(_ address: IPv4Address) {
        if addresses.withLock({ $0.insert(address).inserted }) { reportRequests.continuation.yield() }
    }

    /// Returns and forgets the addresses; nil if there are none.
    func take() -> [IPv4Address] {
        addresses.withLock { addresses in
            defer { addresses = [] }
            return addresses.sorted()
        }
    }
}
