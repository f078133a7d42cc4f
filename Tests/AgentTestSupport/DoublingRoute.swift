import ControlMessages
import Foundation
import JobModel
import Methods
import SwiftProtobuf
import TLS
import Transport

@testable import Peers

extension Method<WireEchoRequest, WireEchoReply> {
    /// Under a number that the benches have no other route for.
    static let doubling = Self(
        .checkpointImport,
        routing: .jobsNode(elseHere: false),
        permission: .user(.submit),
        streaming: .bidirectional,
        subject: { MethodSubject(String(decoding: $0.payload, as: UTF8.self)) }
    )
}

extension Route {
    /// Gives each further request back twice, and at the end says who asked.
    static let doubling = Route(bidirectional: .doubling) { _, requests, replies in
        for try await request in requests {
            try await replies.send(.with { $0.payload = request.payload + request.payload })
        }
        try await replies.send(.with { $0.payload = Data("\(replies.call.peer)".utf8) })
    }
}
