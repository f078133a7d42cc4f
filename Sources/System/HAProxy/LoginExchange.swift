/// The names in the HTTP requests that the proxy sends to ``ProxySettings/loginSocket``.
///
/// For each request to a pool with a login, the proxy sends a *check* with the headers ``connectionHeader``,
/// ``poolHeader`` and `Host`, and the session's cookie. Status 200 with ``userHeader`` admits the request. Any other
/// request to such a pool is passed to the socket with ``poolHeader``, and the client gets the response. So are the
/// requests for `RouteSignIn.entryPath`.
package enum LoginExchange {
    /// The client's `ADDRESS:PORT`; only a check has it.
    package static let connectionHeader = "x-godwit-connection"
    /// The ``ProxyConfiguration/Route/poolName`` of the request's route.
    package static let poolHeader = "x-godwit-pool"
    /// The admitted user; the server gets it too.
    package static let userHeader = "x-godwit-user"
}

/// The requests that one client connection has open to one pool.
package struct ClientStream: Sendable, Hashable {
    /// The client's `ADDRESS:PORT`, as in a check.
    package var connection: String
    /// The ``ProxyConfiguration/Route/poolName`` of the route.
    package var pool: String

    package init(connection: String, pool: String) {
        self.connection = connection
        self.pool = pool
    }

    /// Reads a line of `show sess`.
    ///
    /// A request that an earlier worker has passed on gives nil; that worker lists it with the client's address.
    init?(sessionLine line: Substring) {
        let fields = line.split(separator: " ")
        guard let source = fields.first(where: { $0.hasPrefix("src=") }), !source.hasPrefix("src=unix"),
            let backend = fields.first(where: { $0.hasPrefix("be=") })
        else { return nil }
        self.init(connection: String(source.dropFirst(4)), pool: String(backend.dropFirst(3)))
    }
}
