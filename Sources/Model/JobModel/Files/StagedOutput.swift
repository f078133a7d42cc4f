/// An entry of `stageOut`: a path or glob in the container, with a destination of its own.
package struct StagedOutput: Sendable, Codable, Equatable {
    /// The location to which the output is copied.
    package enum Destination: Sendable, Codable, Equatable {
        /// An absolute path on the node.
        case node(path: String)
        case storage(S3Location)
        /// A URL that receives a PUT for each file; the query may hold credentials, and is hidden from other users.
        case url(String, query: String?)

        /// The destination as it is written in a job file.
        package var text: String {
            switch self {
            case .node(let path): path
            case .storage(let place): place.description
            case .url(let address, let query): address + (query.map { "?" + $0 } ?? "")
            }
        }
    }

    /// An absolute path in the container, or a shell pattern of such paths.
    package var path: String
    package var destination: Destination
    /// If set, the destination is a folder, and each match is stored there under its path without this prefix.
    package var prefix: String?
    /// The name of the secret with the destination's credentials.
    package var login: String?
    /// True if the job may complete without it.
    @OmitEmpty package var isOptional = false

    package init(_ path: String, to destination: Destination) {
        self.path = path
        self.destination = destination
    }

    /// The plain shell patterns that ``path`` stands for; nil if they are too many, or one has `.` or `..` as a name.
    package var patterns: [String]? {
        guard let prefix else { return [path] }
        let rest = String(decoding: path.utf8.dropFirst(prefix.utf8.count), as: UTF8.self)
        guard let patterns = ExtendedGlob.expand(rest)?.map({ prefix + $0 }) else { return nil }
        let names = patterns.flatMap { $0.utf8.split(separator: UInt8(ascii: "/")) }
        return names.contains { $0.elementsEqual(".".utf8) || $0.elementsEqual("..".utf8) } ? nil : patterns
    }

    /// The path components under which a matching file is stored; nil if the path would escape from the destination.
    package func names(for match: String) -> [String]? {
        guard let prefix else { return [] }
        let names = match.utf8.dropFirst(prefix.utf8.count).split(separator: UInt8(ascii: "/"))
            .map { String(decoding: $0, as: UTF8.self) }
        return names.isEmpty || [".", ".."].contains(names[0]) ? nil : names
    }

    /// The query of its URL, if it has one.
    var sensitiveField: String? {
        get { if case .url(_, let query) = destination { query } else { nil } }
        set { if case .url(let address, _?) = destination { destination = .url(address, query: newValue ?? "") } }
    }
}

extension JobFiles {
    /// Whether anything is stored when the container has ended.
    package var hasOutput: Bool { output != nil || !stageOut.isEmpty }

    /// The paths and patterns of the container that are stored.
    package var outputPaths: [String] { output?.paths ?? stageOut.map(\.path) }

    /// The host paths that `files` reads and `stageOut` writes.
    package var stagedNodePaths: [(path: String, isWritten: Bool)] {
        var all: [(path: String, isWritten: Bool)] = []
        for case .node(let path) in inputs.map(\.source) { all.append((path, false)) }
        for case .node(let path) in stageOut.map(\.destination) { all.append((path, true)) }
        return all
    }

    /// Whether an input comes from S3 without a login.
    var readsPublicBucket: Bool {
        inputs.contains {
            switch $0.source {
            case .storage, .storageFolder: $0.login == nil
            case .upload, .url, .node, .text, .folder: false
            }
        }
    }

    /// Whether any source or destination requires state format 10.
    var usesStaging: Bool {
        !stageOut.isEmpty
            || inputs.contains {
                switch $0.source {
                case .node, .storageFolder: true
                case .upload, .url, .storage, .text, .folder: false
                }
            }
    }
}
