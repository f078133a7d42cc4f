package import JobModel

/// Asks which addresses belong to nodes, and which to containers that a node may reach for a user.
///
/// A view has them while its node runs a job of the account, but a node also lists triggers and imports datasets.
package struct ConnectionQuery: StateQuery {
    /// The addresses, as bitmaps.
    package struct Answer: Sendable, Codable {
        let nodes: [AddressBlock]
        let containers: [AddressBlock]
    }

    /// The query's name on the wire.
    package static let name = "connections"
    let account: AccountID
    /// Nil from a node of an earlier release.
    let user: UserID?

    package init(for owner: PeerGroup) {
        account = owner.account
        user = owner.user
    }

    /// Collects the addresses from the full state.
    package func answer(in state: ClusterState, for node: NodeID) -> Answer {
        let reported = state.network.attachments.flatMap { [$0.report.underlay] + $0.report.publicAddresses }
        let containers = state.reachableAddresses(for: PeerGroup(account: account, user: user))
        return Answer(
            nodes: AddressBlock.blocks(of: reported + state.nodes.compactMap(\.numericAddress)),
            containers: AddressBlock.blocks(of: containers.map { IPAddress($0) })
        )
    }

    /// A copy of a view that refuses and allows the user's connections as the full state does.
    package func completing(_ view: ClusterState, with answer: Answer) -> ClusterState {
        var view = view
        for block in answer.nodes { view.networkView[NetworkKey(.nodeAddresses, block.base)] = .addresses(block) }
        for address in answer.containers.flatMap(\.addresses) {
            view.networkView[NetworkKey(.bridged(account), address)] = .present
        }
        return view
    }
}

extension ClusterState {
    /// Whether a node may connect to a container or a stable address on behalf of a user's isolated work.
    func mayReachContainer(at address: IPv4Address, for owner: PeerGroup) -> Bool {
        if networkView[NetworkKey(.bridged(owner.account), address)] != nil { return true }
        if let container = networkView[NetworkKey(.party(.account(owner.account)), address)]?.container {
            return owner.includes(container) || container.loginPorts.isEmpty && sharesWork(in: owner.account)
        }
        return reachableAddresses(for: owner).contains(address)
    }

    /// The addresses of a user's jobs and services, and of the others that the user's account shares.
    ///
    /// The firewall lets nodes pass a login, so other users' services that have one are left out. A manually configured
    /// bridge separates nobody.
    fileprivate func reachableAddresses(for owner: PeerGroup) -> [IPv4Address] {
        let isShared = sharesWork(in: owner.account)
        func isOpen(_ job: JobRecord) -> Bool {
            guard job.shareAccount == owner.account else { return false }
            if owner.user == nil || owner.user == job.submitter || job.address?.isRouted == false { return true }
            return isShared && job.loginPorts.isEmpty
        }
        return jobs(in: .withOwnAddress).filter(isOpen).compactMap { $0.address?.address }
            + jobs(in: .services).filter(isOpen).compactMap(assignedAddress)
    }

    private func sharesWork(in account: AccountID) -> Bool { shares.account(account)?.sharesWork == true }
}
