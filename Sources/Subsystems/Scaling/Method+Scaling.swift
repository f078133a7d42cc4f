import ControlMessages
import Methods
import TLS

extension Method<WireProviderRequest, WireProviderReply> {
    /// Asks an agent to call one of its machine providers.
    static let providerCall = Self(.providerCall, place: .here, right: .node, on: .byVoters)
}

extension Method<WireOutputFetchRequest, WireOutputFetchReply> {
    /// Streams the jobs' logs from a machine that is about to be stopped.
    static let outputFetch = Self(
        .outputFetch,
        place: .here,
        right: .node,
        on: .byVoters,
        flow: .replies,
        lane: .copies
    )
}

extension Method<WireOutputCollectRequest, WireOutputCollectReply> {
    /// Asks a voter to fetch the job output from a machine at the voter's own site.
    static let outputCollect = Self(
        .outputCollect,
        place: .here,
        right: .node,
        on: .byVoters,
        isEndless: { _ in true },
        timeout: { _ in OutputFetch.timeLimit + .seconds(30) }
    )
}
