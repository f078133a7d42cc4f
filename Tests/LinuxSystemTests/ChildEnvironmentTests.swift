import ClusterModel
import Testing

@testable import LinuxSystem

struct ChildEnvironmentTests {
    @Test(arguments: [
        ("NOTIFY_SOCKET=/run/systemd/notify", true), ("LISTEN_FDS=1", true), ("WATCHDOG_USEC=1", true),
        ("HTTPS_PROXY=http://proxy:3128", false), ("MY_NOTIFY_SOCKET=x", false),
    ])
    func `The variables of systemd reach no child`(variable: String, isWithheld: Bool) {
        #expect(ProcessRunner.isSystemdVariable(variable) == isWithheld)
    }

    @Test func `A tool gets a fixed environment`() async throws {
        let lines = try await ProcessRunner.run(.tool("env"), timeout: .seconds(240)).outputText.split(separator: "\n")
        #expect(Set(lines.map { $0.prefix { $0 != "=" } }).subtracting(["TMPDIR"]) == ["PATH", "HOME", "LC_ALL"])
    }

    @Test func `A program that writes without end is stopped at its limit`() async throws {
        let command = ProgramCommand.tool("sh", ["-c", "while :; do echo y; sleep 0.01; done"])
        #expect(try await ProcessRunner.run(command, timeout: .milliseconds(200)).hasTimedOut)
    }

    @Test(arguments: [("true", true), ("false", false)])
    func `An overlay module that is not loaded yet counts`(modprobe: String, isPresent: Bool) async {
        var configuration = NodeProbe.Configuration()
        configuration.fileSystemList = "/dev/null"
        configuration.modprobe = modprobe
        #expect(await (NodeProbe(configuration).overlayfs() != nil) == isPresent)
    }
}
