import ClusterModel
import RPCMessages
import SwiftProtobuf
import Testing
import Transport

struct RPCFailureTests {
    @Test func anUnknownReasonPassesThrough() throws {
        let reason = Reason(
            Reason.Code(rawValue: "ofALaterRelease"),
            node: NodeID(rawValue: "n1"),
            job: JobID(rawValue: "abc"),
            numbers: ["lateSeconds": 2.5],
            names: ["queue": "short"]
        )
        let bytes: [UInt8] = try RPCFailure(.conflict, "no", reason: reason).wire.serializedBytes()
        #expect(RPCFailure(try WireFailure(serializedBytes: bytes)).reason == reason)
    }
}
