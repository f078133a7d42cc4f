import ControlAPI
import ControlMessages
import Methods
import Testing

@testable import AgentTestSupport

struct ShortReadWarningTests {
    @Test(arguments: [
        ("dd if=/dev/urandom of=a bs=1M count=9", true), ("zcat a|/bin/dd count=9", true),
        ("dd if=/dev/zero count=9 iflag=fullblock", false), ("dd if=a count=9", false), ("dd of=a; add count=9", false),
    ])
    func `A counted copy from a device or pipe gets a warning`(script: String, isWarned: Bool) async throws {
        try await ControlBench.with { control in
            let text = "{name: a, image: {rootfs: /r}, command: [sh, '-c', '\(script)']}"
            let reply = try await control.ask { try await $0.call(.jobSubmit, .document(text)) }
            #expect(reply.sizeWarning.contains("iflag=fullblock") == isWarned)
        }
    }
}
