import ControlMessages
import FoundationEssentials
import LinuxSystem
import SwiftProtobuf
import TLS
import Testing

@testable import godwit

struct BackupTests {
    private let replies: [WireClusterBackupReply] = [
        .with { ($0.cluster, $0.stateBytes) = ("flock", 4) }, .with { $0.state = Data([1, 2]) },
        .with { $0.state = Data([3, 4]) },
    ]

    @Test func `The file holds the state and the key that the request named`() async throws {
        let folder = try TemporaryFolder()
        let (file, agent) = (folder.path + "/backup", ScriptedAgent().stream(replies))
        let run = await execute("cluster", "backup", file, "-o", "json", agent: agent)
        #expect(run.status == .success && run.output.contains("flock") && !run.output.contains("AQIDBA"))
        #expect(FileSystem.status(file)?.mode == 0o600)
        let bytes = try BackupEnvelope.unwrap(FileSystem.read(file), name: file, passphrase: nil)
        let backup = try WireClusterBackup(serializedBytes: bytes)
        #expect(backup.content.state == Data([1, 2, 3, 4]))
        let publicKey = try EncryptionKeyPair(secret: [UInt8](backup.privateKey)).publicKey
        #expect(agent.requests(WireClusterBackupRequest.self).map(\.publicKey) == [Data(publicKey)])
    }

    @Test func `A backup that fails leaves the last one alone`() async throws {
        let folder = try TemporaryFolder()
        let file = try folder.write("backup", "last")
        let unforced = await execute("cluster", "backup", file, agent: ScriptedAgent().stream(replies))
        #expect(unforced.status == .failure && unforced.diagnostics.contains("--replace"))
        let cut = await execute(
            "cluster",
            "backup",
            file,
            "--replace",
            agent: ScriptedAgent().stream(Array(replies.prefix(2)))
        )
        #expect(cut.status == .failure && cut.diagnostics.contains("incomplete"))
        #expect(try folder.read("backup") == "last" && FileSystem.list(folder.path) == ["backup"])
    }
}
