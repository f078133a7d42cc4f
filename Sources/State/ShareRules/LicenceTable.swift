package import JobModel
import StateCore

/// The number of software licences of each name that jobs may hold at once.
package struct LicenceTable: Sendable, Codable, Equatable {
    private static let nameLimit = 256

    /// The totals, sorted by name.
    package private(set) var all: [LicenceCount] = []

    /// The total of a name; 0 if it is unknown.
    package func total(of name: String) -> Int { all.first { $0.name == name }?.count ?? 0 }

    /// Refuses the licences of a job that could never start.
    func admit(_ needs: [LicenceCount]) throws(Refusal) {
        for need in needs {
            try requireKnown(need.name)
            try require(
                need.count <= total(of: need.name),
                "The job could never start: it needs \(need.count) of licence '\(need.name)', and the cluster has "
                    + "\(total(of: need.name)). Ask for fewer, or have an administrator run `godwit licence set`."
            )
        }
    }

    /// Sets a total, or removes the name for nil, and returns the message for the audit log.
    mutating func set(_ name: String, to total: Int?) throws(Refusal) -> String {
        let others = all.filter { $0.name != name }
        guard let total else {
            try requireKnown(name)
            all = others
            return "Licence '\(name)' is removed."
        }
        try require(LicenceCount.isValidName(name), "Write the name of a licence with \(LicenceCount.nameRule).")
        try require((0...LicenceCount.countLimit).contains(total), "A count is 0 to \(LicenceCount.countLimit).")
        guard others.count < Self.nameLimit else {
            throw Refusal(.exhausted, "There are \(Self.nameLimit) licence names. Remove one first.")
        }
        all = (others + [LicenceCount(name: name, count: total)]).sorted { $0.name < $1.name }
        return "Licence '\(name)' is set: total \(total)."
    }

    private func requireKnown(_ name: String) throws(Refusal) {
        guard !all.contains(where: { $0.name == name }) else { return }
        let shown = String(name.prefix(70))
        let hint = closestText(to: shown, among: all.map(\.name)).map { " Did you mean '\($0)'?" } ?? ""
        throw Refusal(.notFound, "There is no licence '\(shown)'.\(hint) `godwit licence list` shows all.")
    }
}
