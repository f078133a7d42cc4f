import ClusterModel

/// What a job is given besides its image and variables, and what is kept of it.
package struct JobFiles: Sendable, Codable, Equatable {
    /// When a registry is asked what a tag means.
    package enum Pull: String, Sendable, Codable, CaseIterable {
        /// At the first start; a copy of the cluster does when no registry answers.
        case newer
        /// At the first start, which fails when no registry answers.
        case always
        /// Only when the node has no copy.
        case missing
    }

    /// Most entries of `secrets` and of `output.paths`, each; also of `files` for a leader of release 0.4.0.
    package static let entryLimit = 64
    /// Most entries of `files` and of `stageOut`, each.
    package static let fileLimit = 4096

    /// In the order in which they are put in place; nil rather than empty, as are the other lists.
    package var inputs: [InputFile]?
    package var secrets: [SecretUse]?
    package var output: JobOutput?
    /// Instead of ``output``; version 10.
    package var stageOut: [StagedOutput]?
    /// Nil is `newer`.
    package var pull: Pull?
    /// The secret with `USER:PASSWORD` for the registry.
    package var registryLogin: String?
    /// SHA-256 of the image's archive, when that was sent from the submitting machine.
    package var imageDigest: String?
    /// Files of the submitting machine with variables; they are part of the environment once they were enclosed.
    package var environmentFiles: [String]?
    /// Whether the command and the arguments are templates; nil rather than false; version 10.
    package var expandsCommand: Bool?
    /// Of a function, and of the calls that it starts; version 10, as are the next two.
    package var trigger: FunctionTrigger?
    /// Uploads that callers of a function may use as their input; each target is a plain file name.
    package var samples: [InputFile]?
    /// Of a call of a function.
    package var call: FunctionCall?

    /// Those of a job that has none.
    package init() {}

    /// The secrets that it needs, sorted.
    package var secretNames: [String] {
        let logins = (inputs ?? []).map(\.login) + [registryLogin, output?.login, trigger?.login]
        let staging = (stageOut ?? []).compactMap(\.login)
        return Set((secrets ?? []).map(\.name) + logins.compactMap(\.self) + staging).sorted()
    }

    /// The digests of what was sent from the submitting machine.
    package var uploads: [String] {
        (inputs ?? []).filter(\.isUpload).compactMap(\.digest) + otherUploads
    }

    private var otherUploads: [String] {
        ([imageDigest] + (samples ?? []).map(\.digest) + (call?.inputs ?? []).map(\.digest)).compactMap(\.self)
    }

    /// Those, and the digests of what is fetched.
    package var digests: [String] { (inputs ?? []).compactMap(\.digest) + otherUploads }

    /// Whether a text is a SHA-256 in small hexadecimal digits.
    package static func isDigest(_ text: String) -> Bool {
        text.utf8.count == 64 && text.utf8.allSatisfy { "0123456789abcdef".utf8.contains($0) }
    }
}

/// A file or folder that is in the container before it starts.
package struct InputFile: Sendable, Codable, Equatable {
    /// Where it comes from.
    package enum Source: Sendable, Codable, Equatable {
        /// An absolute path on the submitting machine.
        case upload(path: String)
        /// With http or https.
        case url(String)
        case storage(StoragePlace)
        case text(String)
        /// An empty folder.
        case folder
        /// A file or folder of the job's node; version 10, as is the next.
        case node(path: String)
        /// All objects below a prefix.
        case storageFolder(StoragePlace)
    }

    /// Most bytes of `files[].text`, which is in the replicated state.
    package static let inlineLimit = 256 << 10
    /// Most bytes of a template's file and of the texts of other keys; also of a text for a leader of release 0.4.0.
    package static let textLimit = 64 << 10

    package var source: Source
    /// An absolute path in the container.
    package var target: String
    /// SHA-256 of the content, as it is sent or fetched.
    package var digest: String?
    /// The secret that lets a node fetch it.
    package var login: String?
    /// Whether it is an archive whose content goes into the folder `target`.
    package var unpacks = false
    /// Whether it can be run.
    package var isExecutable = false
    /// Whether the job's variables are put into it; see ``filled(_:with:)``.
    package var isTemplate = false

    package init(_ source: Source, target: String) {
        self.source = source
        self.target = target
    }

    /// Whether it comes from the submitting machine.
    package var isUpload: Bool { if case .upload = source { true } else { false } }

    /// Whether every node gets the same content, so that checkpoints need not hold it.
    package var isFixed: Bool { digest != nil && !isTemplate }

    /// A template with `${NAME}` replaced by the variable, and `$${` by `${`.
    ///
    /// - Throws: the name of a variable that is not set.
    package static func filled(_ template: [UInt8], with variables: [String: String]) throws(UnsetVariable) -> [UInt8] {
        var result = [UInt8]()
        var rest = template[...]
        while let byte = rest.popFirst() {
            if byte == UInt8(ascii: "$"), rest.starts(with: "${".utf8) {
                result += "${".utf8
                rest = rest.dropFirst(2)
            } else if byte == UInt8(ascii: "$"), rest.first == UInt8(ascii: "{"),
                case let name = rest.dropFirst().prefix(while: isNameCharacter), !name.isEmpty,
                rest.dropFirst(name.count + 1).first == UInt8(ascii: "}")
            {
                let text = String(decoding: name, as: UTF8.self)
                guard let value = variables[text] else { throw UnsetVariable(name: text) }
                result += value.utf8
                rest = rest.dropFirst(name.count + 2)
            } else {
                result.append(byte)
            }
            // A few variables of some hundred KiB, each named thousands of times.
            guard result.count <= 16 << 20 else { throw UnsetVariable(name: nil) }
        }
        return result
    }

    private static func isNameCharacter(_ byte: UInt8) -> Bool {
        switch Unicode.Scalar(byte) {
        case "a"..."z", "A"..."Z", "0"..."9", "_": true
        default: false
        }
    }
}

/// Why a template was not filled in.
package struct UnsetVariable: Error, Equatable, CustomStringConvertible {
    /// Nil when the result grew too long.
    let name: String?

    package var description: String {
        name.map { "the job has no variable \($0.prefix(80)); set it in `env`, or write $${ for a plain ${" }
            ?? "it is longer than 16 MiB with its variables; name them less often"
    }
}

/// A key or prefix in a bucket of S3-compatible storage.
package struct StoragePlace: Sendable, Codable, Equatable, CustomStringConvertible {
    /// As the storage names it.
    package var bucket: String
    /// Without a slash at either end; may be empty.
    package var key: String

    /// Reads `s3://BUCKET/KEY`.
    package init?(text: String) {
        guard let url = URLParts(text, scheme: "s3"), text.utf8.count <= 1024 else { return nil }
        let parts = url.afterScheme.split(separator: "/")
        guard let first = parts.first, first.first != ".", !parts.contains(".."), !parts.contains("."),
            first.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || ".-_".contains($0)) })
        else { return nil }
        bucket = String(first)
        key = parts.dropFirst().joined(separator: "/")
    }

    /// What lies below it.
    package func appending(_ path: String) -> StoragePlace {
        var place = self
        place.key = [key, path].filter { !$0.isEmpty }.joined(separator: "/")
        return place
    }

    package var description: String { "s3://\(bucket)\(key.isEmpty ? "" : "/\(key)")" }
}

/// How a job gets a secret of its owner: as a variable, as a file, or both.
package struct SecretUse: Sendable, Codable, Equatable {
    /// Most bytes of a secret.
    package static let byteLimit = 64 << 10

    /// See ``isName(_:)``.
    package var name: String
    /// The name of the variable.
    package var variable: String?
    /// An absolute path in the container.
    package var target: String?
    /// The permission bits of the file; nil is 0400.
    package var mode: UInt32?

    package init(_ name: String, variable: String? = nil, target: String? = nil) {
        self.name = name
        self.variable = variable
        self.target = target
    }

    /// Whether a text can name a secret: up to 128 letters, digits and `-_.`, the first of them a letter or digit.
    package static func isName(_ text: String) -> Bool {
        text.utf8.count <= 128 && text.first.map { $0.isLetter || $0.isNumber } == true
            && text.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-_.".contains($0)) }
    }
}

/// What is stored when a container has ended: what it printed, and some of its files.
package struct JobOutput: Sendable, Codable, Equatable {
    /// Where that goes.
    package enum Destination: Sendable, Codable, Equatable, CustomStringConvertible {
        /// An absolute path on the node.
        case folder(path: String)
        case storage(StoragePlace)
        /// A new version of a data set; version 10.
        case dataset(DatasetID)

        /// What lies below it.
        package func appending(_ path: String) -> Destination {
            switch self {
            case .folder(let folder): .folder(path: absolute(path, from: folder))
            case .storage(let place): .storage(place.appending(path))
            case .dataset: self
            }
        }

        package var description: String {
            switch self {
            case .folder(let path): path
            case .storage(let place): place.description
            case .dataset(let name): "data set \(name)"
            }
        }
    }

    /// What standard output and standard error are called there.
    package static let streamNames = (output: "stdout", errors: "stderr")

    package var destination: Destination
    /// Absolute paths in the container, each stored under its last name, or shell patterns of such paths.
    package var paths: [String] = []
    /// Those of ``paths`` whose absence fails the job; nil rather than empty.
    package var requiredPaths: [String]?
    /// The secret that lets a node store it.
    package var login: String?

    package init(_ destination: Destination) { self.destination = destination }

    /// Whether a path, or one name of it, has a wildcard.
    package static func isPattern(_ path: some StringProtocol) -> Bool {
        path.utf8.contains(where: "*?[".utf8.contains)
    }
}

extension JobSpecification {
    /// Its files, secrets and output.
    package var files: JobFiles {
        get { givenFiles ?? JobFiles() }
        set { givenFiles = newValue == JobFiles() ? nil : newValue }
    }

    /// Whether it says anything of them, which agents before version 9 would overlook.
    package var hasFiles: Bool { givenFiles != nil }

    /// Whether it runs among the programs of its node instead of in an image.
    package var runsOnNodeFiles: Bool { image == .rootFolder(path: "/") }

    /// The folder of the node that its output goes to.
    package var outputFolder: String? { if case .folder(let path) = files.output?.destination { path } else { nil } }
}
