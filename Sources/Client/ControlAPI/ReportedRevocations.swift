import ClusterModel
import TLS

/// The revoked agent certificates that a client knows of, grouped by the agent that reported them.
///
/// A client cannot verify a report. So no report cancels another, each agent has its own size limit, and the user can
/// distrust one agent's reports. The text has lines of these forms:
///
///     NODE serial DIGITS
///     NODE identity URI NANOSECONDS
///     NODE digest NUMBER
///     NODE disbelieved
struct ReportedRevocations {
    /// The line limit per agent: enough for all revocations that a cluster keeps, each with a digest.
    static let lineLimit = 20_000
    /// How many agents' reports of one revocation are kept, so that it survives when one of them is distrusted.
    private static let reporterLimit = 2

    private struct Report {
        var revocations: Set<Revocation> = []
        var digest: UInt64 = 0
        var lineCount = 0
        var isTrusted = true
    }
    private var reports: [NodeID: Report] = [:]

    /// Parses the text, skipping malformed lines such as one that a full disk has truncated.
    init(_ text: some Collection<UInt8>) {
        for line in text.split(separator: UInt8(ascii: "\n")) {
            let parts = line.split(separator: UInt8(ascii: " ")).map { String(decoding: $0, as: UTF8.self) }
            guard parts.count >= 2 else { continue }
            Self.read(parts, into: &reports[NodeID(rawValue: parts[0]), default: Report()])
        }
    }

    private static func read(_ parts: [String], into report: inout Report) {
        report.lineCount += 1
        switch (parts[1], parts.count) {
        case ("serial", 3): report.revocations.insert(.serial(parts[2]))
        case ("identity", 4):
            guard let time = Int64(parts[3]) else { return }
            report.revocations.insert(.identity(parts[2], issuedUntil: Timestamp(rawValue: time)))
        case ("digest", 3): report.digest = UInt64(parts[2]) ?? 0
        case ("disbelieved", 2): report.isTrusted = false
        default: break
        }
    }

    /// The trusted agents that have reported a certificate as revoked, sorted by name.
    func reporters(of certificate: CertificateSummary) -> [NodeID] {
        reports.filter { _, report in
            guard report.isTrusted else { return false }
            let list = RevocationList()
            list.replace(with: report.revocations)
            return list.revokes(certificate)
        }.keys.sorted()
    }

    /// Whether to fetch an agent's revocation list, given the list's digest that the agent sent in the handshake.
    func needsFetch(_ digest: UInt64, from node: NodeID) -> Bool {
        let report = reports[node] ?? Report()
        return digest != 0 && digest != report.digest && report.isTrusted && report.lineCount < Self.lineLimit
    }

    /// The lines to append for an agent's list; the digest comes last, so that a truncated write is fetched again.
    func lines(for reported: [Revocation], digest: UInt64, from node: NodeID) -> [String] {
        let nodeEntries = reports[node] ?? Report()
        let trusted = reports.values.filter { $0.isTrusted && !$0.revocations.isEmpty }
        let added = reported.filter { revocation in
            revocation.mayConcernNode && !nodeEntries.revocations.contains(revocation)
                && trusted.count { $0.revocations.contains(revocation) } < Self.reporterLimit
        }
        let lines = added.map { Self.line($0, from: node) }
        return (lines + ["\(node) digest \(digest)"]).suffix(max(0, Self.lineLimit - nodeEntries.lineCount))
    }

    /// The file's lines without redundant ones, or nil if that would save at most 200 lines.
    ///
    /// Autoscaled machines reuse node names, so the same identity is revoked many times. Only its newest revocation is
    /// kept, because that also covers all certificates issued earlier.
    var compactedLines: [String]? {
        var lines: [String] = []
        for (node, report) in reports.sorted(by: { $0.key < $1.key }) {
            var nodeEntries = [String]()
            var newest = [String: Timestamp]()
            for revocation in report.revocations {
                switch revocation {
                case .serial: nodeEntries.append(Self.line(revocation, from: node))
                case .identity(let uri, let time): newest[uri] = max(newest[uri] ?? time, time)
                }
            }
            nodeEntries += newest.map { Self.line(.identity($0, issuedUntil: $1), from: node) }
            lines +=
                nodeEntries.sorted() + [
                    report.isTrusted ? "\(node) digest \(report.digest)" : Self.line(distrusting: node)
                ]
        }
        return reports.values.reduce(0) { $0 + $1.lineCount } > lines.count + 200 ? lines : nil
    }

    private static func line(_ revocation: Revocation, from node: NodeID) -> String {
        switch revocation {
        case .serial(let serial): "\(node) serial \(serial)"
        case .identity(let uri, let time): "\(node) identity \(uri) \(time.rawValue)"
        }
    }

    /// The line that distrusts an agent's past and future reports.
    static func line(distrusting node: NodeID) -> String { "\(node) disbelieved" }
}
