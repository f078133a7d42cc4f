package import ClusterModel

/// One request, or one TCP connection, in the access log.
package struct AccessLogEntry: Sendable, Equatable {
    /// When it ended.
    package var time: Timestamp
    /// The client's IP address.
    package var client: String
    /// The user who has signed in; empty without a login.
    package var user: String
    /// The HTTP method, or `TCP`.
    package var method: String
    /// The host name; empty for TCP.
    package var host: String
    /// The HTTP status; 0 for an accepted TCP connection, and if the client left before the response.
    package var status: Int
    /// The bytes that were sent to the client.
    package var bytes: Int
    package var duration: Duration
    /// The name of the server; empty if the proxy answered.
    package var server: String
    /// The start of the path without the query, or the port for TCP.
    package var path: String

    /// Reads a stored line, which has the fields in the order of the proxy's `log-format`.
    init?(_ line: Substring) {
        let fields = line.split(separator: " ", maxSplits: 9).map { $0 == "-" ? "" : String($0) }
        guard fields.count == 10, let milliseconds = Double(fields[0]), (0..<8e12).contains(milliseconds) else {
            return nil
        }
        time = Timestamp(seconds: milliseconds / 1000)
        // A proxy that listens on `::` sees IPv4 clients as mapped addresses.
        client = String(fields[1].trimmingPrefix("::ffff:"))
        user = fields[2]
        method = fields[3]
        host = fields[4]
        status = max(0, Int(fields[5]) ?? 0)
        bytes = max(0, Int(fields[6]) ?? 0)
        duration = .milliseconds(max(0, Int(fields[7]) ?? 0))
        server = ["<NOSRV>", "agent"].contains(fields[8]) ? "" : fields[8]
        path = fields[9]
    }
}
