import JobModel
import ClusterState
import Testing
import Transport

@testable import Gossip

/// No key of the gossip stays that a revoked node can have been sent.
struct KeyringControllerTests {
    /// The seconds at which those keys were made that are left two minutes after the first.
    private func keysLeft(_ subject: Revocation.Subject, revokedAt seconds: [Int]) throws -> [Int] {
        var stored: StoredKeyring?
        var made: [UInt16: Int] = [:]
        for second in 0...120 {
            let now = Timestamp(seconds: Double(second))
            let revocations = seconds.filter { $0 <= second }.map {
                Revocation(subject, by: UserID(rawValue: "ada"), time: Timestamp(seconds: Double($0)))
            }
            let next = try KeyringController().next(stored, revocations, now: now) { [UInt8](repeating: 1, count: $0) }
            guard let next else { continue }
            stored = StoredKeyring(version: 1, secret: SecretBytes(next.encoded()), time: now)
            made = Dictionary(uniqueKeysWithValues: next.keyNumbers.map { ($0, made[$0] ?? second) })
        }
        return made.values.sorted()
    }

    @Test(arguments: [
        Revocation.Subject.identity("spiffe://flock/site/coast/node/ruff"), .certificate(serial: "17", issuer: ""),
        .authority("aa"),
    ])
    func `The key that stays was made after the last connection had ended`(subject: Revocation.Subject) throws {
        #expect(try keysLeft(subject, revokedAt: [5]) == [8])
        // At every moment of the rotation that the first has begun.
        for second in 5...40 {
            let left = try keysLeft(subject, revokedAt: [5, second])
            #expect(left.count == 1 && left[0] >= second + 3, "\(second): \(left)")
        }
    }

    @Test func `A user never had the key`() throws {
        #expect(try keysLeft(.identity("spiffe://flock/user/ada"), revokedAt: [5]) == [0])
    }
}
