import AccessRules
import LinuxSystem
import Synchronization
import Testing

@testable import Containers

final class FolderDeliveryTests: Sendable {
    private let root = "/tmp/godwit-delivery-\(UInt64.random(in: 0 ... .max))"
    /// The answers to the permit's questions; the last one is repeated.
    private let ownerships = Mutex<[WritePermit.Ownership]>([])

    init() throws {
        for (path, text) in ["new/a": "new", "new/b": "new", "out/r/a": "old", "out/r/b": "old", "out/r/c": "old"] {
            try FileSystem.createFolder(FileSystem.parent(of: "\(root)/\(path)"))
            try FileSystem.writeAtomically(text, to: "\(root)/\(path)")
        }
    }

    deinit { try? FileSystem.removeAll(root) }

    /// Returns the content of all files at the destination, hidden ones included.
    private func deliver(replacesFolder: Bool, while answers: [WritePermit.Ownership]) async throws -> [String] {
        ownerships.withLock { $0 = answers }
        let permit = WritePermit(name: "job-1") { self.ownerships.withLock { $0.count > 1 ? $0.removeFirst() : $0[0] } }
        do {
            _ = try await permit.run { [root] in
                try await tryOnThread {
                    var delivery = FolderDelivery(unixUser: UnixUser(uid: 0, gid: 0), permit: permit)
                    try delivery.deliver(root + "/new", to: root + "/out", below: ["r"], replacesFolder: replacesFolder)
                }
            }
        } catch is WritePermit.Superseded {}
        return try FileSystem.tree(at: root + "/out").filter { $0.status.kind == .file }.map {
            try FileSystem.readText(root + "/out" + $0.path)
        }
    }

    @Test func `A result is replaced as a whole when the lease is back`() async throws {
        #expect(try await deliver(replacesFolder: true, while: [.owned, .unknown, .owned]) == ["new", "new"])
    }

    @Test(arguments: [true, false])
    func `A node that is superseded during its copy changes nothing`(replacesFolder: Bool) async throws {
        #expect(
            try await deliver(replacesFolder: replacesFolder, while: [.owned, .unknown, .superseded]) == [
                "old", "old", "old",
            ]
        )
    }

    @Test func `Each file needs the permit again`() async throws {
        #expect(
            try await deliver(replacesFolder: false, while: [.owned, .owned, .superseded]) == ["new", "old", "old"]
        )
    }
}
