import Testing

@testable import godwit

struct LoopbackClientTests {
    @Test(arguments: [
        ("0100007F:9C40 0100007F:1F90", "4711", UInt32?.some(1000)),
        ("0100007F:1F90 0100007F:9C40", "4711", nil),
        ("0200007F:9C40 0100007F:1F90", "4711", nil),
        ("0100007F:9C40 0100007F:1F90", "0", nil),
    ])
    func `Only the client's open socket names the user`(ends: String, inode: String, user: UInt32?) {
        let client = LoopbackClient(client: ["0100007F:9C40"], server: ["0100007F:1F90"])
        #expect(client.user(in: "   1: \(ends) 01 00000000:00000000 00:00000000 00000000  1000  0 \(inode) 1") == user)
    }
}
