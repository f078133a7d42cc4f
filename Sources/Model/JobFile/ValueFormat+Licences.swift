import JobModel

extension ValueFormat<[LicenceCount]> {
    static let licences = Self(
        read: { $0.licences($1, $2) },
        write: { .mapping($0.map { ($0.name, .plain("\($0.count)")) }) }
    )
}

extension JobSpecificationParser {
    fileprivate mutating func licences(_ node: DocumentNode, _ path: String) -> [LicenceCount] {
        var licences: [LicenceCount] = []
        for (key, value) in pairs(node, path, example: "licences: {solver: 1}") {
            let path = "\(path).\(key.text)"
            if !LicenceCount.isValidName(key.text) {
                reader.report(key.position, path, "write the name of a licence with \(LicenceCount.nameRule)")
            } else if let count = reader.integer(value, path: path, in: 1...LicenceCount.countLimit) {
                licences.append(LicenceCount(name: key.text, count: count))
            }
        }
        if licences.count > LicenceCount.namesPerJob {
            reader.report(node.position, path, "name at most \(LicenceCount.namesPerJob) licences")
        }
        return licences.sorted { $0.name < $1.name }
    }
}
