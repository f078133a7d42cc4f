/// Reads `/proc/net/tcp` and `/proc/net/tcp6`.
package enum TCPTable {
    /// ESTABLISHED, SYN_RECV, and CLOSE_WAIT, in which the client may still wait for its answer.
    private static let openStates: Set<Substring> = ["01", "03", "08"]

    /// How many connections to a local port are open.
    package static func connectionCount(to port: Int, in table: String) -> Int {
        table.split(separator: "\n").count { line in
            let fields = line.split(separator: " ", maxSplits: 4)
            return fields.count > 3 && openStates.contains(fields[3])
                && fields[1].split(separator: ":").last.flatMap { Int($0, radix: 16) } == port
        }
    }
}
