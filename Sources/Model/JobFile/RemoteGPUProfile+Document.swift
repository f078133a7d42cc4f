package import JobModel

extension RemoteGPUProfile {
    /// The keys that describe the server as in a job file.
    private static let serverKeys = ["image", "command", "env", "resources"]
    /// The most bytes of a warning, which every job with the profile stores.
    private static let warningLimit = 500

    /// Reads a profile's file, in which relative paths start at the absolute path `folder`.
    package init(_ document: DocumentNode, name: String, folder: String) throws(DocumentProblems) {
        var parser = JobSpecificationParser(folder: folder, now: .epoch)
        parser.reader = DocumentReader(
            keys: Self.serverKeys + ["resources.cpus", "resources.memory", "port", "folder", "clientEnv", "warning"]
        )
        guard let root = parser.reader.mapping(document, path: "") else {
            throw DocumentProblems(parser.reader.problems)
        }
        if let node = root["resources"] { _ = parser.reader.mapping(node, path: "resources") }
        for key in ["image", "port", "clientEnv"] where root[key] == nil {
            parser.reader.report(root.position, key, "a profile needs this key; add it")
        }
        let port: Int? = root["port"].flatMap { parser.reader.integer($0, path: "port", in: 1...65535) }
        let libraries: String? = root["folder"].flatMap { parser.containerPath($0, "folder") }
        let variables: [JobSpecification.EnvironmentVariable] = root["clientEnv"].map { parser.environment($0) } ?? []
        if let node = root["clientEnv"], !variables.contains(where: { $0.value.contains(Self.addressPlaceholder) }) {
            parser.reader.report(node.position, "clientEnv", "no value has \(Self.addressPlaceholder); add it to one")
        }
        let notice: String? = root["warning"].flatMap { parser.reader.text($0, path: "warning") }
        if let node = root["warning"], let notice, !(1...Self.warningLimit).contains(notice.utf8.count) {
            parser.reader.report(node.position, "warning", "write a text of 1 to \(Self.warningLimit) bytes")
        }
        guard let port, parser.reader.problems.isEmpty else { throw DocumentProblems(parser.reader.problems) }

        let pairs: [(String, DocumentNode?)] = [("name", .text("server"))] + Self.serverKeys.map { ($0, root[$0]) }
        let server = try JobSpecificationParser.parse(.mapping(pairs), folder: folder, now: .epoch)
        guard server.imageDataset == nil, server.image != .unbuilt, !server.runsOnNodeFiles else {
            let message = "the server needs an image in a registry, or in a file or folder on every GPU node"
            let place = root["image"]?.position ?? root.position
            throw DocumentProblems([DocumentProblem(position: place, path: "image", message: message)])
        }
        self.init(name: name, port: port, server: server)
        self.folder = libraries
        clientEnvironment = variables
        warning = notice
    }
}
