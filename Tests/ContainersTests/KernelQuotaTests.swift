import JobModel
import LinuxSystem
import Testing

@testable import Containers

@Suite struct KernelQuotaTests {
    private func startIsolated(on node: TestNode) async throws -> RunningContainer {
        try await node.runtime.start(
            node.request("a-1", ["/probe", "wait"]) {
                $0.isolation = .init(owner: UserID(rawValue: "ada"), diskLimit: nil)
            }
        )
    }

    @Test func `An isolated container takes no key from the quota that all of them share`() async throws {
        try await TestNode.run { node in
            let running = try await startIsolated(on: node)
            // Only their owner sees the keys.
            let root = "\(UserNamespace.firstID)"
            let keys = try await ProcessRunner.run(
                .tool("setpriv", ["--reuid", root, "--regid", root, "--clear-groups", "cat", "/proc/keys"]),
                timeout: testTimeout
            )
            #expect(keys.isSuccess)
            #expect(!keys.outputText.contains("_ses.\(running.id)"))
        }
    }

    @Test func `Programs with their own keyring share none`() async throws {
        // KEYCTL_GET_KEYRING_ID of KEY_SPEC_SESSION_KEYRING.
        let script = "import ctypes, os; call = {'x86_64': 250, 'aarch64': 219}[os.uname().machine]; "
        let plain = ProgramCommand.tool("python3", ["-c", script + "print(ctypes.CDLL(None).syscall(call, 0, -3, 0))"])
        var separate = plain
        separate.hasOwnKeyring = true
        var keyrings: [String] = []
        for command in [plain, separate, separate, plain] {
            keyrings.append(try await ProcessRunner.run(command, timeout: testTimeout).outputText)
        }
        #expect(Set(keyrings).count == 3)
        #expect(keyrings.first == keyrings.last)
    }

    @Test func `An isolated container gets only a part of each shared quota`() async throws {
        try await TestNode.run { node in
            let pid = try await startIsolated(on: node).process.pid
            let file = "/proc/sys/user/max_inotify_instances"
            let inside = try await ProcessRunner.run(
                .tool("nsenter", ["--user=/proc/\(pid)/ns/user", "cat", file]),
                timeout: testTimeout
            )
            let all = try #require(Int(try FileSystem.readLine(file)))
            #expect(Int(inside.outputText) == (all + 3) / 4)
            func queueBytes(of process: String) throws -> Int {
                let lines = try FileSystem.readText("/proc/\(process)/limits").split(separator: "\n")
                let line = try #require(lines.first { $0.hasPrefix("Max msgqueue size") })
                return Int(line.split(separator: " ")[3]) ?? .max
            }
            #expect(try queueBytes(of: "\(pid)") <= queueBytes(of: "self") / 4)
            #expect(try FileSystem.readText("/proc/\(pid)/mounts").contains("max=768"))
        }
    }

    @Test func `Sysctls are raised in proportion, and never lowered or switched on`() throws {
        let root = "/tmp/godwit-sysctls-\(UInt64.random(in: 0 ... .max))"
        defer { try? FileSystem.removeAll(root) }
        try FileSystem.createFolder(root + "/fs")
        try FileSystem.createFolder(root + "/kernel/pty")
        let values = [
            "fs/aio-max-nr": 1 << 30, "fs/pipe-user-pages-soft": 0, "kernel/pid_max": 32768, "kernel/pty/max": 4096,
        ]
        for (file, value) in values { try FileSystem.replace("\(root)/\(file)", with: "\(value)\n") }
        let low = KernelQuotas.tooLow(for: 2000, in: root)
        #expect(low.map { "\($0.name)=\($0.value)" } == ["kernel.pid_max=4194304", "kernel.pty.max=128000"])
        for setting in low { try KernelQuotas.apply(setting, in: root) }
        #expect(KernelQuotas.tooLow(for: 2000, in: root).isEmpty)
    }

    @Test(arguments: [
        ("unable to join session keyring: unable to create session key: disk quota exceeded", "keyrings"),
        (
            "nsexec-1[7]: failed to unshare remaining namespaces (except cgroupns): No space left on device",
            "namespaces"
        ),
        ("RTNETLINK answers: Exchange full", "bridge"),
        ("mkdir /var/lib/godwit/containers/a-1/rootfs/data: no space left on device", nil),
        ("runtime/cgo: pthread_create failed: Resource temporarily unavailable", nil),
    ])
    func `A limit of the kernel is told from a full disk and from the job's own limit`(log: String, lack: String?) {
        let error = KernelShortage.error(in: log, isShortOfProcesses: false)
        #expect((error == nil) == (lack == nil))
        if let lack { #expect(error?.reason.contains(lack) == true) }
    }

    @Test func `A failed fork is the node's fault while the node is short of processes`() {
        let error = KernelShortage.error(in: "fork/exec: resource temporarily unavailable", isShortOfProcesses: true)
        #expect(error?.code == .kernelLimit)
    }

    @Test func `An error that quotes the job is never blamed on the kernel`() {
        let error = ContainerError(.programInvalid, "There is no \"session key quota exceeded\".", remedy: "")
        #expect(KernelShortage.explaining(error, runtimeLog: "/absent") as? ContainerError == error)
    }
}
