package import JobModel

/// Asks which addresses belong to nodes, and which to an account's containers.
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

    package init(account: AccountID) { self.account = account }

    /// Collects the addresses from the full state.
    package func answer(in state: ClusterState, for node: NodeID) -> Answer {
        let reported = state.network.attachments.flatMap { [$0.report.underlay] + ($0.report.publicAddresses ?? []) }
        let containers = state.jobs(in: .withOwnAddress).compactMap { $0.shareAccount == account ? $0.address : nil }
        let services = state.jobs(in: .services).filter { $0.shareAccount == account }.compactMap(state.assignedAddress)
        return Answer(
            nodes: AddressBlock.blocks(of: reported + state.nodes.compactMap(\.numericAddress)),
            containers: AddressBlock.blocks(of: (containers.map(\.address) + services).map { IPAddress($0) })
        )
    }

    /// A copy of a view that refuses and allows the account's connections as the full state does.
    package func completing(_ view: ClusterState, with answer: Answer) -> ClusterState {
        var view = view
        for block in answer.nodes { view.networkView[NetworkKey(.nodeAddresses, block.base)] = .addresses(block) }
        for address in answer.containers.flatMap(\.addresses) {
            view.networkView[NetworkKey(.bridged(account), address)] = .present
        }
        return view
    }
}
