import Testing

@testable import TLS

struct BackupEnvelopeTests {
    private let content = Array("the state and a key".utf8)

    private func opened(_ file: [UInt8], _ passphrase: String? = nil) -> String {
        do {
            let bytes = try BackupEnvelope.unwrap(file, name: "f", passphrase: passphrase.map { Array($0.utf8) })
            return bytes == content ? "opened" : "other content"
        } catch { return error.message }
    }

    @Test func `Every changed or missing byte is noticed`() throws {
        let file = try BackupEnvelope.wrap(content, passphrase: nil)
        #expect(opened(file) == "opened")
        for index in file.indices {
            var changed = file
            changed[index] ^= 1
            let expected = index < 16 ? "was not written by" : "is damaged"
            #expect(opened(changed).contains(expected) && opened(Array(file[..<index])).contains(expected))
        }
        #expect(opened(file, "word").contains("is not encrypted"))
    }

    @Test func `Only the passphrase opens an encrypted backup`() throws {
        let file = try BackupEnvelope.wrap(content, passphrase: Array("word".utf8))
        #expect(file.firstRange(of: content) == nil)
        #expect(opened(file, "word") == "opened")
        #expect(opened(file, "ward").contains("does not decrypt") && opened(file).contains("--passphrase-file"))
    }
}
