import ClusterModel
import TLS

/// What agents have told a client about revoked agents, and who told it.
///
/// A client cannot tell a lie from the truth. So nothing that an agent says takes anything back, each has room of its
/// own, and the user can set one's word aside. The text has lines of these forms:
///
///     NODE serial DIGITS
///     NODE identity URI NANOSECONDS
///     NODE digest NUMBER
///     NODE disbelieved
struct HeardRevocations {
    /// For each agent: as many revocations as a cluster keeps, each with a digest.
    static let lineLimit = 20_000
    /// So many agents' word is kept for one revocation: it stands when one of them is disbelieved.
    private static let witnessLimit = 2

    private struct Word {
        var revocations: Set<Revocation> = []
        var digest: UInt64 = 0
        var lineCount = 0
        var isBelieved = true
    }
    private var words: [NodeID: Word] = [:]

    /// Passes over lines that it cannot read, such as one that a full disk has cut.
    init(_ text: some Collection<UInt8>) {
        for line in text.split(separator: UInt8(ascii: "\n")) {
            let parts = line.split(separator: UInt8(ascii: " ")).map { String(decoding: $0, as: UTF8.self) }
            guard parts.count >= 2 else { continue }
            Self.read(parts, into: &words[NodeID(rawValue: parts[0]), default: Word()])
        }
    }

    private static func read(_ parts: [String], into word: inout Word) {
        word.lineCount += 1
        switch (parts[1], parts.count) {
        case ("serial", 3): word.revocations.insert(.serial(parts[2]))
        case ("identity", 4):
            guard let time = Int64(parts[3]) else { return }
            word.revocations.insert(.identity(parts[2], issuedUntil: Timestamp(rawValue: time)))
        case ("digest", 3): word.digest = UInt64(parts[2]) ?? 0
        case ("disbelieved", 2): word.isBelieved = false
        default: break
        }
    }

    /// The agents on whose word a certificate is refused, by name.
    func witnesses(against certificate: CertificateSummary) -> [NodeID] {
        words.filter { _, word in
            guard word.isBelieved else { return false }
            let list = RevocationList()
            list.replace(with: word.revocations)
            return list.revokes(certificate)
        }.keys.sorted()
    }

    /// Whether an agent that greets with this digest is worth asking.
    func isNews(_ digest: UInt64, from node: NodeID) -> Bool {
        let word = words[node] ?? Word()
        return digest != 0 && digest != word.digest && word.isBelieved && word.lineCount < Self.lineLimit
    }

    /// The lines to add for what an agent has told, oldest first; the digest last, so that it stands for whole lists.
    func lines(for told: [Revocation], digest: UInt64, from node: NodeID) -> [String] {
        let own = words[node] ?? Word()
        let believed = words.values.filter { $0.isBelieved && !$0.revocations.isEmpty }
        let news = told.filter { revocation in
            revocation.mayConcernNode && !own.revocations.contains(revocation)
                && believed.count { $0.revocations.contains(revocation) } < Self.witnessLimit
        }
        let lines = news.map { Self.line($0, from: node) }
        return (lines + ["\(node) digest \(digest)"]).suffix(max(0, Self.lineLimit - own.lineCount))
    }

    /// The same word in the fewest lines; nil unless that saves many.
    ///
    /// Machines that come and go are revoked under the same names again and again, and the last time includes all.
    var shortened: [String]? {
        var lines: [String] = []
        for (node, word) in words.sorted(by: { $0.key < $1.key }) {
            var own = [String]()
            var newest = [String: Timestamp]()
            for revocation in word.revocations {
                switch revocation {
                case .serial: own.append(Self.line(revocation, from: node))
                case .identity(let uri, let time): newest[uri] = max(newest[uri] ?? time, time)
                }
            }
            own += newest.map { Self.line(.identity($0, issuedUntil: $1), from: node) }
            lines += own.sorted() + [word.isBelieved ? "\(node) digest \(word.digest)" : Self.line(disbelieving: node)]
        }
        return words.values.reduce(0) { $0 + $1.lineCount } > lines.count + 200 ? lines : nil
    }

    private static func line(_ revocation: Revocation, from node: NodeID) -> String {
        switch revocation {
        case .serial(let serial): "\(node) serial \(serial)"
        case .identity(let uri, let time): "\(node) identity \(uri) \(time.rawValue)"
        }
    }

    /// The line that sets an agent's word aside, also what it says later.
    static func line(disbelieving node: NodeID) -> String { "\(node) disbelieved" }
}
