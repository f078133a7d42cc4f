/// A number of software licences of one name, which the cluster has or a job needs.
package struct LicenceCount: Sendable, Codable, Hashable {
    /// The highest count.
    package static let countLimit = 1_000_000
    /// The most licence names in one job.
    package static let namesPerJob = 16
    /// The rule of ``isValidName(_:)``, for messages.
    package static let nameRule = "1 to 63 of A-Z, a-z, 0-9, _, -, . and @"

    /// The name, such as `solver` or `ansys_hpc@flex`; upper and lower case differ.
    package var name: String
    /// The number of licences.
    package var count: Int

    package init(name: String, count: Int) {
        self.name = name
        self.count = count
    }

    /// Whether a text can be the name of a licence.
    package static func isValidName(_ text: String) -> Bool {
        (1...63).contains(text.utf8.count)
            && text.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "_-.@".contains($0)) }
    }
}

extension JobSpecification {
    /// How many licences of a name the job needs.
    package func licenceCount(of name: String) -> Int { resources.licences.first { $0.name == name }?.count ?? 0 }
}
