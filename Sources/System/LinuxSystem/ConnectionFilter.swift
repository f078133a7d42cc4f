internal import CLinux
internal import Glibc

/// A seccomp filter that allows or denies each connect(2) of child programs, after DNS lookups and redirects.
///
/// It is for trusted programs that follow untrusted input: a hostile program could change the address after the check.
/// An HTTP proxy would not do, because Go's programs bypass it for loopback addresses.
package final class ConnectionFilter: Sendable {
    private static let dnsPort: UInt16 = 53

    let listener: OwnedDescriptor
    private let allows: @Sendable (String, UInt16) -> Bool

    /// Installs the filter permanently on the calling thread, which must then be discarded; nil without kernel support.
    init?(allows: @escaping @Sendable (_ address: String, _ port: UInt16) -> Bool) {
        let descriptor = godwit_intercept_connects()
        guard descriptor >= 0 else { return nil }
        listener = OwnedDescriptor(owning: descriptor)
        self.allows = allows
    }

    /// Allows or denies the pending connect(2); call this when `listener` is readable.
    func handleNextConnect() {
        var call = godwit_connect()
        var address = [UInt8](repeating: 0, count: 16)
        // This fails if the child's connect(2) was interrupted in the meantime.
        guard unsafe godwit_next_connect(listener.rawValue, &call, &address) == 0 else { return }
        var isAllowed = call.address_length == 0 || call.port == Self.dnsPort
        if !isAllowed, call.address_length > 0 {
            var text = [CChar](repeating: 0, count: Int(INET6_ADDRSTRLEN))
            _ = unsafe inet_ntop(call.address_length == 4 ? AF_INET : AF_INET6, address, &text, socklen_t(text.count))
            isAllowed = allows(
                String(decoding: text.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self),
                call.port
            )
        }
        _ = godwit_answer_connect(listener.rawValue, call.id, isAllowed ? 1 : 0)
    }
}
