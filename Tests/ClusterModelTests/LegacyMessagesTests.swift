import ClusterModel
import Foundation
import Testing

/// The messages are those of 0.4.0.
struct LegacyMessagesTests {
    static let (n1, n2) = (NodeID(rawValue: "n1"), NodeID(rawValue: "n2"))

    @Test func exitsGetTheirNumbers() {
        let read = LegacyMessages.reason(ofExit:)
        #expect(read("exit code 3") == ContainerExit.exited(code: 3).reason(on: nil))
        #expect(read("ended by signal 15") == Reason(.signalled, numbers: ["signal": 15]))
        #expect(read("killed by the kernel: out of memory")?.code == .outOfMemory)
        #expect(read("not started: error 2") == nil)
    }

    @Test(arguments: [
        ("admitted", "It has no deadline and uses idle CPU.", Reason(.noDeadline)),
        ("placed", "Goes to n1, the only node that can run it now.", Reason(.assigned, node: n1)),
        ("restarted", "Node n1 is lost: silent. It goes on from node n2.", Reason(.nodeLost, node: n1)),
        ("migrated", "Moved from node n1 to node n2.", Reason(.migrationResumed, node: n2, names: ["source": "n1"])),
        ("warned", "Its node is slow.", Reason(Decision.Kind.warned.code)),
    ])
    func decisionsGetTheirCodes(kind: String, sentence: String, reason: Reason) throws {
        let stored = #"{"job":"a","kind":"\#(kind)","numbers":[],"sentence":"\#(sentence)","time":0}"#
        let decision = try JSONDecoder().decode(Decision.self, from: Data(stored.utf8))
        #expect(decision.reason == nil && decision.cause == reason)
    }
}
