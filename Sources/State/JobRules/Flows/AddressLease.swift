package import JobModel

/// A cluster network address that the tasks of one array use one after another, in a reused container on one node.
///
/// A reused container outlives its tasks, so its address cannot belong to one of them. The lease lasts until the node
/// has removed the container, even if the array has ended. Otherwise the container would get the firewall permissions
/// of the next job with that address.
package struct AddressLease: Sendable, Codable, Equatable {
    package let address: IPv4Address
    package internal(set) var node: NodeID
    package let array: JobID
    /// The array's name.
    package let name: String
    package let owner: UserID
    package let account: AccountID
    /// The last task that began with the address or, for a block (a batch of short tasks), the block's first task.
    let task: JobID
    /// The incarnation of that task, so that a delayed release does not match the lease after a retry.
    let incarnation: Incarnation
}

extension JobRecord {
    /// Whether this is a task that gets its address from an ``AddressLease``, if the state format supports leases.
    package var usesAddressLease: Bool {
        guard let network = specification.network, network.address == nil, address == nil else { return false }
        return specification.reusesContainer && specification.isIsolated && role == .task
    }

    /// The leased address with which this task runs, or will run in its block.
    package var leasedAddress: IPv4Address? {
        guard let leased = flow?.leasedAddress, state.mayHaveContainer || lease != nil else { return nil }
        return leased
    }

    /// The address of the job's container, which is the job's own or a leased one.
    package var containerAddress: IPv4Prefix? { address ?? leasedAddress.map { IPv4Prefix($0, length: 32) } }
}

extension JobTable {
    /// Whether no task runs with the leased address, or waits for it in a block.
    package func isIdle(_ lease: AddressLease) -> Bool {
        count(of: .blockHolder(lease.task)) == 0 && count(of: .blockQueue(lease.task)) == 0
            && records[lease.task]?.leasedAddress != lease.address
    }

    /// The lease with which a task would begin, which reuses an idle address of its array or else takes `freeAddress`.
    func addressLease(for task: JobRecord, on node: NodeID, freeAddress: IPv4Address) -> AddressLease? {
        guard task.usesAddressLease, let array = task.parent.flatMap({ records[$0] }) else { return nil }
        let idle = addressLeases.first {
            $0.node == node && $0.array == array.id && $0.account == task.shareAccount && isIdle($0)
        }
        return AddressLease(
            address: idle?.address ?? freeAddress,
            node: node,
            array: array.id,
            name: array.specification.name,
            owner: task.submitter,
            account: task.shareAccount,
            task: task.id,
            incarnation: task.nextIncarnation
        )
    }

    /// Stores a lease in place of an earlier one for its address.
    mutating func grant(_ lease: AddressLease) {
        if let index = addressLeases.firstIndex(where: { $0.address == lease.address }) {
            addressLeases[index] = lease
        } else {
            addressLeases.append(lease)
        }
    }

    /// Frees an address, unless a task has used it since its node read the lease.
    mutating func release(_ lease: AddressLease) {
        guard isIdle(lease), let index = addressLeases.firstIndex(of: lease) else { return }
        addressLeases.remove(at: index)
        freedAddresses.add(lease.address)
    }
}
