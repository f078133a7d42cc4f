import ControlAPI
import ControlMessages
import Methods
import Testing

@testable import AgentTestSupport

/// What a submitter is told about `resources.maxMemory`.
struct MemoryWarningTests {
    @Test(arguments: [("memory", false), ("maxMemory", true)])
    func `Only a job that can grow is warned of short reads`(key: String, isWarned: Bool) async throws {
        try await ControlBench.with { control in
            let text = "{name: a, image: {rootfs: /r}, command: [work], resources: {\(key): 512MiB}}"
            let reply = try await control.ask { try await $0.call(.jobSubmit, .document(text)) }
            #expect(reply.sizeWarning.contains("iflag=fullblock") == isWarned)
        }
    }
}
