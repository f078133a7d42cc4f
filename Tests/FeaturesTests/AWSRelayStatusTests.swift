import JobModel
import Testing

@testable import AWSOverflow

struct AWSRelayStatusTests {
    @Test func `An attempt that was sent is lost until its end has been seen`() {
        #expect(AWSRelay.Status(error: "killed").exit == .notStarted(reason: "killed"))
        #expect(AWSRelay.Status(sent: 1, error: "killed").exit == .lost)
        #expect(AWSRelay.Status(sent: 1, ended: 2, exitCode: 0).exit == .exited(code: 0))
    }
}
