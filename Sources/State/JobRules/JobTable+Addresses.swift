package import JobModel
import StateCore

// Allocating IP addresses to jobs. At its first start, a job gets the address that it requests, or else the lowest free
// address of its node's range that is not among the `FreedAddresses`. It keeps the address until it ends. No two live
// jobs have or request the same address. Tasks in reused containers get an `AddressLease` instead.
extension JobTable {
    /// The addresses that are leased, or that live jobs have or have requested.
    package var usedAddresses: Set<IPv4Address> {
        Set(jobs(in: .withOwnAddress).compactMap { $0.address?.address ?? $0.specification.network?.address })
            .union(addressLeases.lazy.map(\.address))
    }

    /// Why a job cannot get its address on a node with this network; nil if it can, or needs no address.
    package func addressBlocker(to record: JobRecord, on network: NodeNetwork?) -> String? {
        guard let requested = record.specification.network else { return nil }
        guard let network else {
            return "the node has no bridge for containers with an address of their own (network.bridge)"
        }
        if record.specification.isIsolated || record.specification.type.isOwnerOnly, !network.isRouted {
            return "the node has a bridge of its own (network.bridge), which does not keep accounts apart"
        }
        if let address = record.address {
            return network.canKeep(address)
                ? nil : "it has the address \(address), and the node's bridge is in \(network.subnet)"
        }
        if let address = requested.text {
            return requested.fits(network)
                ? nil : "it asks for the address \(address), and the node's bridge is in \(network.subnet)"
        }
        guard network.lowestFree(except: usedAddresses) == nil else { return nil }
        return "all addresses of the node's range \(network.range) are taken"
    }

    mutating func begin(
        _ job: JobID,
        on node: NodeID,
        offering network: NodeNetwork?,
        at time: Timestamp,
        in cluster: JobContext
    ) throws(Refusal) -> Acceptance {
        guard let record = records[job], let requested = record.specification.network else {
            return try change(job, at: time, in: cluster) { (change) throws(Refusal) in try change.begin(on: node) }
        }
        let problem = addressBlocker(to: record, on: network)
        let address =
            record.address?.address ?? requested.address
            ?? network.flatMap(nextAddress)
        let lease =
            cluster.has(.addressLeases) ? address.flatMap { addressLease(for: record, on: node, freeAddress: $0) } : nil
        let acceptance = try change(job, at: time, in: cluster) { (change) throws(Refusal) in
            guard problem == nil, let address, let network else {
                throw change.refuse(
                    problem ?? "no address is free",
                    "Choose another node, or widen its network.range."
                )
            }
            let length = network.isRouted ? 32 : network.subnet.length
            change.record.address = lease == nil ? IPv4Prefix(address, length: length) : nil
            change.record.flow?.leasedAddress = lease?.address
            try change.begin(on: node)
        }
        if let lease { grant(lease) }
        return acceptance
    }

    /// The address for a new container; that of a job which may be continued is taken last.
    private func nextAddress(in network: NodeNetwork) -> IPv4Address? {
        let used = usedAddresses
        let former = jobs(in: .withFormerAddress).compactMap(\.checkpoints.formerAddress?.address)
        return freedAddresses.nextAddress(in: network, used: used.union(former))
            ?? freedAddresses.nextAddress(in: network, used: used)
    }

    /// Gives a service a stable address, unless it has one.
    func assignStableAddress(_ change: inout JobChange, in cluster: JobContext) {
        let count = cluster.stableAddressCount
        guard cluster.has(.stableAddresses), !change.record.specification.type.isOwnerOnly,
            change.record.service?.addressIndex ?? count >= count
        else { return }
        let used = Set(jobs(in: .services).compactMap(\.service?.addressIndex))
        guard let index = freedAddresses.nextIndex(below: count, used: used) else {
            return change.warn(
                "All \(count) stable addresses were in use, so the service's name leads directly to its instances. "
                    + "Remove another service, and then run `godwit service restart`."
            )
        }
        change.record.flow?.service?.addressIndex = index
    }

    /// Refuses a submission that names the address of another job.
    func requireFree(_ network: JobSpecification.Network, for user: UserID, in cluster: JobContext) throws(Refusal) {
        guard let address = network.address, usedAddresses.contains(address) else { return }
        let holder = jobs(in: .withOwnAddress).first {
            ($0.address?.address ?? $0.specification.network?.address) == address
        }
        guard let holder, !cluster.isPrivate || holder.submitter == user else {
            throw Refusal(.conflict, "The address \(address) is in use. Name another, or write `address: automatic`.")
        }
        throw Refusal(
            .conflict,
            "The address \(address) belongs to job '\(holder.specification.name)' (\(holder.id)), which has not ended. "
                + "Name another, write `address: automatic`, or end that job with `godwit job cancel "
                + "\(holder.specification.name)`."
        )
    }
}
