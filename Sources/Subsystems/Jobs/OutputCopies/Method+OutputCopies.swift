import AgentMessages
import ControlMessages
import Methods
import TLS

extension Method<WireOutputOffer, WireOutputOfferReply> {
    /// Has a keeper make its copies of some items equal to the caller's.
    static let outputOffer = Self(
        .outputOffer,
        routing: .local,
        permission: .node,
        on: .caller,
        lane: .copies,
        lineage: .field(\.lineage),
        isLongRunning: { _ in true },
        timeout: { offer in
            let needsReads = offer.items.contains { $0.hasKept || $0.logs.contains { $0.file == 0 } }
            return .seconds(needsReads ? 86400 : 30)
        }
    )
}

extension Method<WireOutputOfferRead, WireOutputOfferPiece> {
    /// Streams an item of the offer that the caller is answering.
    static let outputOfferRead = Self(
        .outputOfferRead,
        routing: .local,
        permission: .node,
        on: .caller,
        streaming: .serverStream,
        lane: .copies,
        isLongRunning: { _ in true }
    )
}

extension Method<WireOutputFindRequest, WireOutputFindReply> {
    /// Asks which copied logs or own kept items a node has.
    static let outputFind = Self(
        .outputFind,
        routing: .local,
        permission: .node,
        lineage: .field(\.lineage),
        timeout: { _ in .seconds(5) }
    )
}

extension Method<WireCopiedLogsRequest, WireJobLogsReply> {
    /// Streams the copy of a job's logs.
    static let copiedLogs = Self(
        .copiedLogs,
        routing: .local,
        permission: .node,
        on: .jobOutput,
        streaming: .serverStream,
        lineage: .field(\.lineage)
    )
}
