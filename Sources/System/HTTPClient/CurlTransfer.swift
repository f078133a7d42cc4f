internal import CCurl
internal import ClusterModel
internal import LinuxSystem

/// One request through libcurl; it blocks its thread.
final class CurlTransfer {
    private let limitBytes: Int
    private let isAbandoned: () -> Bool
    private var response = HTTPResponse(status: 0)
    private var receivedBytes = 0
    private var request: HTTPRequest?
    private var denialReason: String?

    init(limitBytes: Int, isAbandoned: @escaping () -> Bool) {
        self.limitBytes = limitBytes
        self.isAbandoned = isAbandoned
    }

    func run(_ request: HTTPRequest, within time: Duration) throws(HTTPError) -> HTTPResponse {
        guard !isAbandoned() else { throw .cancelled }
        self.request = request
        // Zero would mean no limit to libcurl.
        guard time >= .milliseconds(1) else { throw failure(CURLE_OPERATION_TIMEDOUT, request) }
        let handle = unsafe try Self.openHandle()
        var headers: UnsafeMutablePointer<curl_slist>? = nil
        defer {
            unsafe godwit_curl_close(handle)
            unsafe godwit_curl_free(headers)
        }
        for (name, value) in request.headers {
            let line = "\(name): \(value)"
            guard line.utf8.allSatisfy({ (32..<127).contains($0) }),
                let extendedList = unsafe godwit_curl_append(headers, line)
            else { throw HTTPError(.refused, "the header \(name) has characters that HTTP does not allow") }
            unsafe headers = extendedList
        }
        guard unsafe setOptions(request, within: time, to: handle), unsafe setCallbacks(to: handle),
            unsafe godwit_curl_set_pointer(handle, CURLOPT_HTTPHEADER, headers) == CURLE_OK
        else { throw Self.tooOld }
        let code = unsafe godwit_curl_perform(handle)
        if code == CURLE_COULDNT_CONNECT, let denialReason { throw HTTPError(.refused, denialReason) }
        guard code == CURLE_OK else { throw failure(code, request) }
        response.status = unsafe godwit_curl_status(handle)
        return response
    }

    /// Only connects, and returns the handle, which the caller must close.
    func connect(_ request: HTTPRequest, within time: Duration) throws(HTTPError) -> UnsafeMutableRawPointer {
        var request = request
        request.isDirect = true
        self.request = request
        let handle = unsafe try Self.openHandle()
        let isSet =
            unsafe setOptions(request, within: time, to: handle) && setCallbacks(to: handle)
            && godwit_curl_set_number(handle, CURLOPT_CONNECT_ONLY, 1) == CURLE_OK
            && godwit_curl_set_number(handle, CURLOPT_SSL_ENABLE_ALPN, 0) == CURLE_OK
        let code = isSet ? unsafe godwit_curl_perform(handle) : CURLE_FAILED_INIT
        if code == CURLE_OK { return unsafe handle }
        unsafe godwit_curl_close(handle)
        guard isSet else { throw Self.tooOld }
        if code == CURLE_COULDNT_CONNECT, let denialReason { throw HTTPError(.refused, denialReason) }
        let server = Self.hostAndPort(of: request)
        guard code != CURLE_PEER_FAILED_VERIFICATION else {
            let remedy = "check its name, or add its CA to the secret, below the login"
            throw HTTPError(.refused, "the certificate of \(server) is not trusted; \(remedy)")
        }
        guard code != CURLE_SSL_CONNECT_ERROR else {
            throw HTTPError(.uncertain, "\(server) does not answer with TLS; check the scheme and the port")
        }
        throw HTTPError(.uncertain, "\(server): \(unsafe String(cString: godwit_curl_reason(code)))")
    }

    static func hostAndPort(of request: HTTPRequest) -> String {
        printable(String(URLParts(request.url)?.authority ?? ""))
    }

    private static let tooOld = HTTPError(
        .refused,
        "this libcurl lacks required features; install 7.85 or newer, with TLS"
    )

    private static func openHandle() throws(HTTPError) -> UnsafeMutableRawPointer {
        guard godwit_curl_load(), let handle = unsafe godwit_curl_open() else {
            throw HTTPError(.refused, "libcurl.so.4 cannot be loaded; install libcurl4 and restart the agent")
        }
        return unsafe handle
    }

    private func setOptions(_ request: HTTPRequest, within time: Duration, to handle: UnsafeMutableRawPointer) -> Bool {
        var numericOptions = [
            (CURLOPT_NOSIGNAL, 1), (CURLOPT_NOPROGRESS, 0), (CURLOPT_FOLLOWLOCATION, request.followsRedirects ? 1 : 0),
            (CURLOPT_MAXREDIRS, 10), (CURLOPT_SSL_VERIFYPEER, 1),
            (CURLOPT_SSL_VERIFYHOST, 2), (CURLOPT_CONNECTTIMEOUT_MS, 15_000),
            (CURLOPT_TIMEOUT_MS, Int(time.nanoseconds / 1_000_000)),
            // Large transfers have long timeouts, so a separate low-speed limit aborts a stalled transfer.
            (CURLOPT_LOW_SPEED_LIMIT, 1), (CURLOPT_LOW_SPEED_TIME, Int(request.stallTimeout.inSeconds)),
        ]
        var stringOptions: [(CURLoption, String?)] = [
            (CURLOPT_PROTOCOLS_STR, "http,https"), (CURLOPT_URL, request.url), (CURLOPT_CUSTOMREQUEST, request.method),
            (CURLOPT_USERAGENT, "godwit"),
            (CURLOPT_REDIR_PROTOCOLS_STR, request.url.hasPrefix("https") ? "https" : "http,https"),
        ]
        if request.method == "HEAD" { numericOptions.append((CURLOPT_NOBODY, 1)) }
        if let body = request.body {
            numericOptions.append((CURLOPT_POSTFIELDSIZE, body.utf8.count))
            stringOptions.append((CURLOPT_COPYPOSTFIELDS, body))
        }
        if let source = request.source {
            numericOptions += [(CURLOPT_UPLOAD, 1), (CURLOPT_INFILESIZE_LARGE, Int(source.byteCount))]
        }
        if let login = request.login { stringOptions.append((CURLOPT_USERPWD, login)) }
        if let signature = request.signature {
            stringOptions.append((CURLOPT_AWS_SIGV4, "aws:amz:\(signature.scope)"))
            stringOptions += [(CURLOPT_USERNAME, signature.key), (CURLOPT_PASSWORD, signature.secret)]
        }
        if let file = request.caFile ?? BundledPrograms.certificates {
            stringOptions += [(CURLOPT_CAINFO, file), (CURLOPT_CAPATH, nil)]
        }
        if var text = request.caText {
            stringOptions += [(CURLOPT_CAINFO, nil), (CURLOPT_CAPATH, nil)]
            let isSet = text.withUTF8 { bytes in
                var blob = unsafe curl_blob(
                    data: .init(mutating: bytes.baseAddress),
                    len: bytes.count,
                    flags: UInt32(CURL_BLOB_COPY)
                )
                return unsafe godwit_curl_set_pointer(handle, CURLOPT_CAINFO_BLOB, &blob) == CURLE_OK
            }
            guard isSet else { return false }
        }
        if request.isDirect { stringOptions.append((CURLOPT_PROXY, "")) }
        // Set the numeric options first, because CURLOPT_COPYPOSTFIELDS copies CURLOPT_POSTFIELDSIZE bytes.
        return numericOptions.allSatisfy { unsafe godwit_curl_set_number(handle, $0.0, $0.1) == CURLE_OK }
            && stringOptions.allSatisfy { unsafe godwit_curl_set_text(handle, $0.0, $0.1) == CURLE_OK }
    }

    private func setCallbacks(to handle: UnsafeMutableRawPointer) -> Bool {
        let context = unsafe Unmanaged.passUnretained(self).toOpaque()
        let body = unsafe godwit_curl_set_receiver(handle, CURLOPT_WRITEFUNCTION) { bytes, _, count, context in
            unsafe CurlTransfer.at(context)?.receive(
                UnsafeRawBufferPointer(start: bytes, count: count),
                isHeader: false
            ) ?? 0
        }
        let header = unsafe godwit_curl_set_receiver(handle, CURLOPT_HEADERFUNCTION) { bytes, _, count, context in
            unsafe CurlTransfer.at(context)?.receive(UnsafeRawBufferPointer(start: bytes, count: count), isHeader: true)
                ?? 0
        }
        let source = unsafe godwit_curl_set_receiver(handle, CURLOPT_READFUNCTION) { destination, _, count, context in
            guard let bytes = unsafe CurlTransfer.at(context)?.request?.source?.read(count), bytes.count <= count else {
                return Int(CURL_READFUNC_ABORT)
            }
            unsafe UnsafeMutableRawBufferPointer(start: destination, count: count).copyBytes(from: bytes)
            return bytes.count
        }
        // libcurl calls this progress callback at least once a second; returning 1 aborts the transfer.
        let watcher = unsafe godwit_curl_set_watcher(handle) { context, _, _, _, _ in
            unsafe CurlTransfer.at(context)?.isAbandoned() == false ? 0 : 1
        }
        // Runs after name resolution and before the first packet, so that no name or redirect can bypass the check.
        let check = unsafe godwit_curl_set_guard(handle) { context, _, peer in
            var host = [CChar](repeating: 0, count: 64)
            guard let transfer = unsafe CurlTransfer.at(context),
                let port = UInt16(exactly: unsafe godwit_curl_peer(peer, &host, UInt32(host.count)))
            else { return CURL_SOCKET_BAD }
            let address = String(decoding: host.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
            let denialReason = transfer.request?.addressCheck?(address, port)
            // If a name has several addresses, keep the denial reason of an IPv4 address, because that message names
            // the remedy.
            if transfer.denialReason == nil || !address.contains(":") { transfer.denialReason = denialReason }
            return denialReason == nil ? unsafe godwit_curl_socket(peer) : CURL_SOCKET_BAD
        }
        return [body, header, source, watcher, check].allSatisfy { $0 == CURLE_OK }
            && [CURLOPT_WRITEDATA, CURLOPT_HEADERDATA, CURLOPT_READDATA, CURLOPT_XFERINFODATA, CURLOPT_OPENSOCKETDATA]
                .allSatisfy {
                    unsafe godwit_curl_set_pointer(handle, $0, context) == CURLE_OK
                }
    }

    private static func at(_ context: UnsafeMutableRawPointer?) -> CurlTransfer? {
        guard let context = unsafe context else { return nil }
        return unsafe Unmanaged<CurlTransfer>.fromOpaque(context).takeUnretainedValue()
    }

    /// Handles received data, and returns the number of bytes consumed.
    ///
    /// A short count makes libcurl abort the transfer.
    private func receive(_ buffer: UnsafeRawBufferPointer, isHeader: Bool) -> Int {
        let bytes = unsafe [UInt8](buffer)
        if !isHeader, response.isSuccess, let sink = request?.sink { return sink(response, bytes) ? bytes.count : 0 }
        receivedBytes += bytes.count
        guard receivedBytes <= limitBytes else { return 0 }
        if !isHeader {
            response.body += bytes
        } else if bytes.starts(with: "HTTP/".utf8) {
            // Each response in a chain of redirects begins with a status line.
            let status = bytes.drop { $0 != UInt8(ascii: " ") }.dropFirst().prefix(3)
            response = HTTPResponse(status: Int(String(decoding: status, as: UTF8.self)) ?? 0)
        } else if let colon = bytes.firstIndex(of: UInt8(ascii: ":")) {
            let name = String(decoding: bytes[..<colon], as: UTF8.self).lowercased()
            response.headers[name] = trimmed(String(decoding: bytes[(colon + 1)...], as: UTF8.self))
        }
        return bytes.count
    }

    private func failure(_ code: CURLcode, _ request: HTTPRequest) -> HTTPError {
        let server = printable(request.url.split(separator: "/").prefix(2).joined(separator: "//"))
        switch code {
        case CURLE_OPERATION_TIMEDOUT: return HTTPError(.uncertain, "\(server) has not answered in time")
        case CURLE_WRITE_ERROR: return HTTPError(.uncertain, "\(server) answers with more than \(limitBytes) bytes")
        // libcurl returns the same code for a server that does not speak HTTP.
        case CURLE_UNSUPPORTED_PROTOCOL where !request.url.hasPrefix("http"), CURLE_URL_MALFORMAT:
            return HTTPError(.refused, "\(server) is not an http or https URL")
        case CURLE_PEER_FAILED_VERIFICATION:
            let remedy =
                request.sink == nil && request.source == nil
                ? "check its name, or name its CA in the setting caFile"
                : "check its name, or have the node trust its CA"
            return HTTPError(.refused, "the certificate of \(server) is not trusted; \(remedy)")
        case CURLE_TOO_MANY_REDIRECTS,
            CURLE_UNSUPPORTED_PROTOCOL where request.followsRedirects:
            return HTTPError(
                .refused,
                "\(server) redirects too often, redirects from https to http, or does not speak HTTP"
            )
        case CURLE_SSL_CACERT_BADFILE:
            return HTTPError(.refused, "no certificates can be read from \(request.caFile ?? "the system's file")")
        default: return HTTPError(.uncertain, "\(server): \(unsafe String(cString: godwit_curl_reason(code)))")
        }
    }
}
