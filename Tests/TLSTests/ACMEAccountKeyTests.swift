import Testing

@testable import TLS

/// The key of an ACME account, as lego and the CA need it.
struct ACMEAccountKeyTests {
    /// pebble accepted this thumbprint in the answers for this key, which exists only for the test.
    @Test func `A key gives the thumbprint that a CA computes, and is written as lego reads it`() throws {
        let pem = """
            -----BEGIN EC PRIVATE KEY-----
            MHcCAQEEIKy9kYuVA12mZH5tLC4kVFn0P8+rrwlFgn0v2qIqwC4qoAoGCCqGSM49
            AwEHoUQDQgAEZuULEIGyy1mm/X4LorY99x+qKSOa6UNBEjb9/3OXjPyc4q+IpDCd
            sl80iNiFbw0cY43wEurhVW6/XqZLiPSmjQ==
            -----END EC PRIVATE KEY-----

            """
        let key = try ACMEAccountKey(pem: Array(pem.utf8))
        #expect(key.thumbprint == "VxyprHYtdIptjvd7NLOrIGcNaFuu6pUOyElBO8mG-Ec")
        #expect(key.pem == pem)
    }

    @Test func `A new key reads back, and keys of other kinds are refused`() throws {
        let key = try ACMEAccountKey.random()
        #expect(key.pem.hasPrefix("-----BEGIN EC PRIVATE KEY-----"))
        #expect(try ACMEAccountKey(pem: Array(key.pem.utf8)).thumbprint == key.thumbprint)
        for text in ["", "password", try TokenKey.random().key.pem] {
            #expect(throws: TLSError.self) { try ACMEAccountKey(pem: Array(text.utf8)) }
        }
    }
}
