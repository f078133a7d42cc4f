import ControlMessages
import Joining
import SwiftProtobuf
import TLS
import Testing

/// What the holder of a token is told when the cluster no longer knows it.
struct TokenRefusalTests {
    @Test(arguments: [
        (0.0, "the token is unknown, has expired or was revoked;"), (1e9, "the token expired at 2001-09-09T01:46:40Z;"),
        (4e9, "the token was revoked,"),
    ])
    func theTextOfATokenTellsExpiryFromRevocation(expiry: Double, words: String) throws {
        var registered = WireToken()
        registered.user = "ada"
        registered.expiresUnixSeconds = expiry
        let key = try TokenKey.random()
        let token = try AccessToken(AccessToken(key, registered: registered).text)
        #expect(token.refusalMessage.hasPrefix(words))
    }
}
