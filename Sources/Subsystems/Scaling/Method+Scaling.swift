import ClusterModel
import ControlMessages
import Methods
import Peers
import Replication
import TLS
import Transport

extension Method<WireCertifyRequest, WireCertifyReply> {
    /// Has an issuer sign for a machine that boots.
    static let certify = Self(.certify, place: .here, right: .node, on: .byVoters, lane: .cluster)
}

extension Method<WireProviderRequest, WireProviderReply> {
    /// Has an agent call its provider.
    static let providerCall = Self(.providerCall, place: .here, right: .node, on: .byVoters)
}

extension Method<WireOutputFetchRequest, WireOutputFetchReply> {
    /// What jobs have written on a machine that is about to go.
    static let outputFetch = Self(
        .outputFetch,
        place: .here,
        right: .node,
        on: .byVoters,
        flow: .replies,
        lane: .copies
    )
}

extension ScalingMeans {
    /// Refuses a node that cannot be the leader.
    func requireVoter(_ call: RPCCall) async throws {
        let caller = try call.request.callingNode()
        guard await !replica.votes(caller) else { return }
        throw RPCFailure(
            .forbidden,
            "node \(caller) is not a voter, and only a leader starts and stops machines",
            wasNotBegun: true
        )
    }
}
