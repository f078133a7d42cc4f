import LinuxSystem
import Testing

@testable import TLS

/// Keys that other programs have made.
struct PEMContentsTests {
    private func openssl(_ words: String) async throws -> [UInt8] {
        let result = try await ProcessRunner.run(
            ProgramCommand("/usr/bin/openssl", words.split(separator: " ").map(String.init)),
            timeout: .seconds(240)
        )
        try #require(result.isSuccess, "\(result.errorText)")
        return result.output
    }

    @Test(arguments: [
        "genpkey -algorithm EC -pkeyopt group:P-384", "genpkey -algorithm ED25519",
        "ecparam -name prime256v1 -genkey", "genrsa 2048", "genrsa -traditional 2048",
    ])
    func `The first key is taken, whatever its kind and form`(command: String) async throws {
        let (foreign, own) = (try await openssl(command), try PrivateKey.random().pem)
        let key = try #require(try PEMContents(foreign).key)
        #expect(try PEMContents(foreign + own.utf8).key?.pem == key.pem)
        #expect(try PEMContents(Array(own.utf8) + foreign).key?.pem == own)
    }

    @Test(arguments: [
        "genpkey -algorithm EC -pkeyopt group:P-256 -aes128 -pass pass:knot",
        "genrsa -traditional -aes128 -passout pass:knot 2048",
    ])
    func `A key with a passphrase is none`(command: String) async throws {
        #expect(try await PEMContents(openssl(command)).key == nil)
    }
}
