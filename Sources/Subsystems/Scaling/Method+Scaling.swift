import ControlMessages
import Methods
import TLS

extension Method<WireProviderRequest, WireProviderReply> {
    /// Asks an agent to call one of its machine providers.
    static let providerCall = Self(.providerCall, routing: .local, permission: .node, on: .votersOnly)
}

extension Method<WireOutputFetchRequest, WireOutputFetchReply> {
    /// Streams the jobs' logs from a machine that is about to be stopped.
    static let outputFetch = Self(
        .outputFetch,
        routing: .local,
        permission: .node,
        on: .votersOnly,
        streaming: .serverStream,
        lane: .copies
    )
}

extension Method<WireOutputCollectRequest, WireOutputCollectReply> {
    /// Asks a voter to fetch the job output from a machine at the voter's own site.
    static let outputCollect = Self(
        .outputCollect,
        routing: .local,
        permission: .node,
        on: .votersOnly,
        isLongRunning: { _ in true },
        timeout: { _ in OutputFetch.timeLimit + .seconds(30) }
    )
}
