import Checkpointing
import JobModel
import ImageStore
import LinuxSystem
import Testing

@testable import Copies

/// What `checkpoints.spaceLimit` leaves for copies of others, on a disk.
struct SystemCheckpointStoreTests {
    private static let job = JobID(rawValue: "job1aaaaaaaa")

    private static func stateFolder() throws -> String {
        let folder = "/tmp/godwit-checkpoint-store-\(UInt32.random(in: 0 ... .max))"
        try FileSystem.createFolder(folder, mode: 0o700)
        return folder
    }

    @Test("an early copy stays within the space limit, and is deleted when it is abandoned")
    func earlyBytes() async throws {
        let state = try Self.stateFolder()
        defer { try? FileSystem.removeAll(state) }
        let folder = state + "/checkpoints"
        let images = try ImageStore(
            folder: folder,
            configuration: ImageStoreConfiguration(reserve: .mebibytes(1)),
            keychain: CheckpointKeychain()
        )
        // Copies leave a fifth of it.
        let store = SystemCheckpointStore(store: images, spaceLimit: .kibibytes(50))
        let piece = [UInt8](repeating: 7, count: 10 << 10)
        do {
            let first = try await store.openIncoming(job: Self.job, generation: .init(rawValue: 1), sharing: true)
            let second = try await store.openIncoming(job: Self.job, generation: .init(rawValue: 2), sharing: true)
            for offset: UInt64 in [0, 10, 20] { try await first.write(piece, at: offset << 10) }
            try await second.write(piece, at: 0)
            await #expect(throws: CopyProblem.self) { try await second.write([7], at: 10 << 10) }
            await #expect(throws: CopyProblem.self) { try await first.write([7], at: 30 << 10) }
        }
        #expect(try FileSystem.list(folder).sorted() == [".disk", ".lock"])
        let again = try await store.openIncoming(job: Self.job, generation: .init(rawValue: 1), sharing: true)
        for offset: UInt64 in [0, 10, 20, 30] { try await again.write(piece, at: offset << 10) }
    }

    @Test("an unmounted checkpoint disk is distinguished from a mounted and from a new one")
    func absentDisk() async throws {
        let state = try Self.stateFolder()
        defer { try? FileSystem.removeAll(state) }
        let folder = state + "/checkpoints"
        func open() throws -> SystemCheckpointStore {
            SystemCheckpointStore(
                store: try ImageStore(folder: folder, keychain: CheckpointKeychain()),
                spaceLimit: .gibibytes(1)
            )
        }
        #expect(try open().disk.mountProblem() == nil, "nothing was ever kept there")
        try FileSystem.move(folder, to: state + "/mounted")
        do {
            let store = try open()
            let absence = try #require(store.disk.mountProblem())
            #expect(absence.hasPrefix("\(folder) does not hold this node's checkpoints: mount the disk that does."))
            let first = CheckpointGeneration(rawValue: 1)
            await #expect(throws: RestoreProblem.unavailable(reason: absence)) {
                try await store.check(job: Self.job, generation: first)
            }
            await #expect(throws: CopyProblem.unavailable(reason: absence)) {
                _ = try await store.openIncoming(job: Self.job, generation: first, sharing: true)
            }
            await #expect(throws: CopyProblem.unavailable(reason: absence)) {
                _ = try await store.openOutgoing(job: Self.job, generation: first, held: [])
            }
            #expect(await store.isNearlyFull())
            #expect(try FileSystem.list(folder) == [".lock"])
            try FileSystem.createFolder(folder + "/lost+found")
            #expect(store.disk.mountProblem() == absence, "a new disk is not the one that is missed")
            try FileSystem.removeAll(folder + "/lost+found")
            // The disk is mounted over it while the agent runs.
            try FileSystem.move(folder, to: state + "/below")
            try FileSystem.move(state + "/mounted", to: folder)
            #expect(store.disk.mountProblem() == nil)
            await #expect(throws: CopyProblem.self) {
                _ = try await store.openOutgoing(job: Self.job, generation: first, held: [])
            }
        }
        // It is gone for good; the remedy is what the message says.
        try FileSystem.removeAll(folder)
        try FileSystem.move(state + "/below", to: folder)
        let disk = CheckpointDisk(folder: folder)
        let command = try #require(disk.mountProblem()?.split(separator: "`").dropFirst().first).split(separator: " ")
        try #require(command.count == 2 && command[0] == "touch")
        try FileSystem.writeAtomically("", to: String(command[1]))
        #expect(disk.mountProblem() == nil)
        #expect(try FileSystem.list(folder).sorted() == [".disk", ".lock"])
        #expect(CheckpointDisk(folder: folder).mountProblem() == nil)
    }
}
