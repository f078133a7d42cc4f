internal import CCurl
internal import ClusterModel

/// A connection whose calls block their thread; tests substitute scripted bytes.
package protocol ByteStream: AnyObject {
    /// Sends all of the bytes.
    func send(_ bytes: [UInt8]) throws(HTTPError)

    /// Returns some bytes, or nil if none have arrived by the deadline; throws once the connection has ended.
    func receive(until deadline: ContinuousClock.Instant) throws(HTTPError) -> [UInt8]?
}

/// A TCP or TLS connection for a protocol other than HTTP, with the certificate and address checks of a request.
@safe package final class CurlConnection: ByteStream {
    private static let timeLimit = Duration.seconds(20)

    /// The context of the handle's callbacks, which must live as long as the handle.
    private let transfer: CurlTransfer
    private let handle: UnsafeMutableRawPointer
    private let server: String
    private let isAbandoned: () -> Bool
    private var buffer = [UInt8](repeating: 0, count: 16 << 10)

    /// Connects to the host and port of the request's URL, with TLS for https, and sends nothing.
    ///
    /// Every wait ends within a second after `isAbandoned` has become true.
    package init(to request: HTTPRequest, isAbandoned: @escaping () -> Bool) throws(HTTPError) {
        let transfer = CurlTransfer(limitBytes: 0, isAbandoned: isAbandoned)
        unsafe handle = try transfer.connect(request, within: Self.timeLimit)
        self.transfer = transfer
        self.isAbandoned = isAbandoned
        server = CurlTransfer.hostAndPort(of: request)
    }

    deinit { unsafe godwit_curl_close(handle) }

    package func send(_ bytes: [UInt8]) throws(HTTPError) {
        let deadline = ContinuousClock.now + Self.timeLimit
        var rest = bytes
        while !rest.isEmpty {
            var count = 0
            let code = unsafe godwit_curl_send(handle, rest, rest.count, &count)
            guard code == CURLE_OK || code == CURLE_AGAIN else { throw ended }
            rest.removeFirst(count)
            if code == CURLE_AGAIN, try !wait(toWrite: true, until: deadline) {
                throw HTTPError(.uncertain, "\(server) has not answered in time")
            }
        }
    }

    package func receive(until deadline: ContinuousClock.Instant) throws(HTTPError) -> [UInt8]? {
        repeat {
            var count = 0
            let capacity = buffer.count
            let code = unsafe godwit_curl_receive(handle, &buffer, capacity, &count)
            if code == CURLE_OK, count > 0 { return Array(buffer[..<count]) }
            guard code == CURLE_AGAIN else { throw ended }
        } while try wait(toWrite: false, until: deadline)
        return nil
    }

    private var ended: HTTPError { HTTPError(.uncertain, "\(server) has closed the connection") }

    /// Waits until the socket may be ready; false if the deadline has passed.
    private func wait(toWrite: Bool, until deadline: ContinuousClock.Instant) throws(HTTPError) -> Bool {
        guard !isAbandoned() else { throw .cancelled }
        let remaining = deadline - .now
        guard remaining > .zero else { return false }
        unsafe godwit_curl_wait(handle, toWrite, Int32(min(remaining, .milliseconds(500)).nanoseconds / 1_000_000 + 1))
        return true
    }
}
