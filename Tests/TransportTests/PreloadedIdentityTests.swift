import ClusterModel
import Foundation
import TLS
import Testing

@testable import ControlAPI

/// The file is exchanged after the early read, so the right tells which read counted.
final class PreloadedIdentityTests {
    private let folder = FileManager.default.temporaryDirectory.appending(path: "godwit-early-\(UUID())").path
    private let cluster: TestCluster
    private var path: String { "\(folder)/identity.pem" }

    init() throws {
        cluster = try TestCluster()
        try cluster.user(.read).save(to: path)
    }

    deinit { try? FileManager.default.removeItem(atPath: folder) }

    private func exchange() throws {
        try FileManager.default.removeItem(atPath: path)
        try cluster.user(.admin).save(to: path)
    }

    private func load(_ path: String, _ early: PreloadedIdentity) throws -> Credentials {
        try Credentials.load(identityPath: path, early: early) { _ in nil }
    }

    @Test func `It serves the first connection, and the next reads the file again`() throws {
        let early = PreloadedIdentity(likelyPath: nil) { $0 == "GODWIT_IDENTITY" ? path : nil }
        early.read()
        try exchange()
        let (first, second) = (try load(path, early), try load(path, early))
        #expect(first.identity.identity.right == .read && first.tls?.identity.right == .read)
        #expect(second.identity.identity.right == .admin && second.tls == nil)
    }

    @Test func `A wrong guess is never used`() throws {
        let early = PreloadedIdentity(likelyPath: path)
        early.read()
        try cluster.user(.submit).save(to: "\(folder)/other.pem")
        let other = try load("\(folder)/other.pem", early)
        #expect(other.identity.identity.right == .submit && other.tls == nil)
    }

    @Test func `A read that comes too late is neither awaited nor kept`() throws {
        let early = PreloadedIdentity(likelyPath: path)
        #expect(try load(path, early).identity.identity.right == .read)
        early.read()
        try exchange()
        #expect(try load(path, early).identity.identity.right == .admin)
    }

    @Test func `A file that others may read is refused all the same`() throws {
        try FileManager.default.setAttributes([.posixPermissions: 0o644], ofItemAtPath: path)
        let early = PreloadedIdentity(likelyPath: path)
        early.read()
        let error = #expect(throws: TLSError.self) { try load(path, early) }
        #expect(error?.message.contains("chmod 600") == true)
    }
}
