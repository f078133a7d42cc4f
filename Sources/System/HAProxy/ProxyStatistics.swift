/// The traffic of one service's pools since the last sample.
package struct PoolSample: Sendable, Equatable {
    /// The traffic of one server, in all pools and processes.
    package struct Server: Sendable, Equatable {
        /// Whether the current worker sends new requests to the server.
        package var isEnabled = false
        /// Requests and connections that are open now.
        package var inFlight = 0
        /// The requests since the last sample.
        package var requests = 0
        /// The number of failed connections, failed responses and 5xx responses.
        package var errors = 0

        package init() {}
    }

    /// The traffic by server name.
    package var servers: [String: Server] = [:]
    /// The number of requests that are waiting for a server.
    package var waiting = 0
    /// A histogram of the milliseconds until a response began, rounded up to two significant digits.
    package var latencies: [Int: Int] = [:]

    package init() {}
}

/// One row of `show stat`.
struct ServerStatistics: Equatable {
    var backend: BackendName
    var name: String
    var endpoint: String
    var isEnabled: Bool
    var inFlight = 0
    /// The requests since the server was added to its process; ``errors`` counts from then too.
    var requests = 0
    var errors = 0
    /// For how long the proxy's own check has been failing.
    var secondsDown = 0

    /// Parses the output of `show stat`, keeping only the servers of pools; returns nil for any other text.
    static func parse(_ text: String) -> [Self]? {
        let rows = text.utf8.split(separator: UInt8(ascii: "\n")).map {
            $0.split(separator: UInt8(ascii: ","), omittingEmptySubsequences: false)
        }
        guard text.hasPrefix("# pxname,svname,"), let header = rows.first else { return nil }
        let columns = Dictionary(header.enumerated().map { (String(Substring($1)), $0) }) { first, _ in first }
        return rows.dropFirst().compactMap { row in
            func field(_ name: String) -> Substring {
                columns[name].flatMap { $0 < row.count ? Substring(row[$0]) : nil } ?? ""
            }
            func number(_ name: String) -> Int { Int(field(name)) ?? 0 }
            guard let backend = BackendName(field("# pxname")) else { return nil }
            return Self(
                backend: backend,
                name: String(field("svname")),
                endpoint: String(field("addr")),
                isEnabled: !field("status").hasPrefix("MAINT"),
                inFlight: number("scur") + number("qcur"),
                requests: number("stot"),
                errors: number("hrsp_5xx") + number("econ") + number("eresp"),
                secondsDown: field("status").hasPrefix("DOWN") ? number("lastchg") : 0
            )
        }
    }
}

/// Turns the counters of the proxy's processes into differences between samples.
struct CounterHistory {
    private struct Key: Hashable {
        var worker: Int32
        var backend: BackendName
        var server: String
    }

    /// The counters at the previous sample; nil after adopting a running proxy, until its first sample.
    private var last: [Key: ServerStatistics]?

    /// Notes that a new proxy has started, whose counters begin at zero.
    mutating func reset() { last = [:] }

    /// Computes each service's sample from the tables of all workers.
    ///
    /// The current worker's table must come first.
    mutating func sample(_ tables: [(worker: Int32, rows: [ServerStatistics])]) -> [String: PoolSample] {
        var samples: [String: PoolSample] = [:]
        var seen: [Key: ServerStatistics] = [:]
        for (worker, rows) in tables {
            for row in rows {
                let key = Key(worker: worker, backend: row.backend, server: row.name)
                // A counter that has shrunk belongs to a server that was removed and added again.
                let before = last == nil ? row : last?[key].flatMap { $0.requests <= row.requests ? $0 : nil }
                var server = samples[row.backend.serviceID]?.servers[row.name] ?? PoolSample.Server()
                server.isEnabled = server.isEnabled || row.isEnabled && worker == tables[0].worker
                server.inFlight += row.inFlight
                server.requests += row.requests - (before?.requests ?? 0)
                server.errors += max(0, row.errors - (before?.errors ?? 0))
                samples[row.backend.serviceID, default: PoolSample()].servers[row.name] = server
                seen[key] = row
            }
        }
        last = seen
        return samples
    }
}

/// A line of the proxy's log that concerns a pool.
enum ProxyLogLine: Equatable {
    /// A request is waiting because its pool has no server.
    case waiting
    /// A request or a connection has ended; the time is nil for TCP, and when no server was reached.
    case ended(serviceID: String, milliseconds: Int?)

    init?(_ line: Substring) {
        let fields = line.prefix { $0 != "|" }.split(separator: " ")
        if fields.count == 2, fields[0] == "wait" {
            self = .waiting
            return
        }
        guard let backend = fields.first.flatMap(BackendName.init) else { return nil }
        // The queue, connect, response header and total times; -1 marks a step that failed.
        let times = fields.dropFirst().compactMap { Int($0) }
        var latency: Int?
        if times.count == 4, times[1] >= 0 { latency = times[2] < 0 ? times[3] : times[0] + times[1] + times[2] }
        self = .ended(serviceID: backend.serviceID, milliseconds: latency.map(Self.roundedUp))
    }

    private static func roundedUp(_ value: Int) -> Int {
        var step = 1
        while value / step >= 100 { step *= 10 }
        return max(1, (value + step - 1) / step * step)
    }
}
