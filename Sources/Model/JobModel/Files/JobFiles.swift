import ClusterModel

/// A job's input files, secrets, pull policy and output.
package struct JobFiles: Sendable, Codable, Equatable {
    /// The pull policy, which says when the registry is asked to resolve a tag.
    package enum PullPolicy: String, Sendable, Codable, CaseIterable {
        /// Checks the registry at the job's first start, and uses a cached image if the registry does not answer.
        case newer
        /// Checks the registry at the job's first start, and fails if the registry does not answer.
        case always
        /// Pulls the image only if the node does not have it.
        case missing
    }

    /// The maximum number of entries in `secrets` and in `output.paths`.
    ///
    /// A 0.4.0 leader also applies it to `files`.
    package static let entryLimit = 64
    /// The maximum number of entries in `files` and in `stageOut`.
    package static let fileLimit = 4096
    /// How long a node keeps the files that a job has left in its container.
    package static let retention = Duration.seconds(7 * 86400)

    /// The input files, in staging order.
    @OmitEmpty package var inputs: [InputFile] = []
    @OmitEmpty package var secrets: [SecretUse] = []
    package var output: JobOutput?
    /// Output files with individual destinations, as an alternative to ``output``.
    @OmitEmpty package var stageOut: [StagedOutput] = []
    /// The pull policy; nil is `newer`.
    package var pull: PullPolicy?
    /// The secret with `USER:PASSWORD` for the registry.
    package var registryLogin: String?
    /// SHA-256 of the image's archive, when that was sent from the submitting machine.
    package var imageDigest: String?
    /// The `envFile` paths on the submitting machine whose variables have not been merged into the environment yet.
    @OmitEmpty package var environmentFiles: [String] = []
    /// Whether `${NAME}` is expanded in the command and arguments.
    @OmitEmpty package var expandsCommand = false
    /// The trigger of a function, which its calls inherit.
    package var trigger: FunctionTrigger?
    /// Sample files that a function's callers may use as input.
    ///
    /// Each target is a plain file name.
    @OmitEmpty package var samples: [InputFile] = []
    /// The inputs and caller, if the job is a function call.
    package var call: FunctionCall?
    /// What a build job makes its image from.
    package var build: BuildSettings?

    package init() {}

    /// The secrets that it needs, sorted.
    package var secretNames: [String] {
        let logins = inputs.map(\.login) + [registryLogin, output?.login, trigger?.login, build?.login]
        let staging = stageOut.compactMap(\.login)
        return Set(secrets.map(\.name) + logins.compactMap(\.self) + staging).sorted()
    }

    /// Whether some output goes to S3 or a URL, which cannot hold symbolic links.
    package var goesToObjectStorage: Bool {
        if case .storage = output?.destination { return true }
        return stageOut.contains { if case .node = $0.destination { false } else { true } }
    }

    /// The digests of the files uploaded from the submitting machine.
    package var uploadDigests: [String] {
        inputs.filter(\.isUpload).compactMap(\.digest) + otherUploadDigests
    }

    private var otherUploadDigests: [String] {
        ([imageDigest] + samples.map(\.digest) + (call?.inputs ?? []).map(\.digest)).compactMap(\.self)
    }

    /// The digests of all uploaded files, and of the downloaded files for which a digest is known.
    package var digests: [String] { inputs.compactMap(\.digest) + otherUploadDigests }

    /// Copies the digests of the folders that differ from those of `other` only in their modification times.
    ///
    /// A comparison with `other` then finds no difference in them, so that a fresh checkout restarts no service.
    package mutating func ignoreTimes(comparedWith other: JobFiles) {
        for (index, new) in zip(inputs.indices, other.inputs) {
            let old = inputs[index]
            guard old.digest == new.digest || (old.contentDigest != nil && old.contentDigest == new.contentDigest)
            else { continue }
            inputs[index].digest = new.digest
            inputs[index].contentDigest = new.contentDigest
        }
    }

    /// Whether a text is a SHA-256 in lower-case hexadecimal digits.
    package static func isDigest(_ text: String) -> Bool {
        text.utf8.count == 64 && text.utf8.allSatisfy { "0123456789abcdef".utf8.contains($0) }
    }
}

/// A file or folder that is in the container before it starts.
package struct InputFile: Sendable, Codable, Equatable {
    /// The source of the content.
    package enum Source: Sendable, Codable, Equatable {
        /// An absolute path on the submitting machine.
        case upload(path: String)
        /// An http or https URL.
        case url(String)
        case storage(S3Location)
        case text(String)
        /// An empty folder.
        case folder
        /// A file or folder on the job's node.
        case node(path: String)
        /// All objects under an S3 prefix.
        case storageFolder(S3Location)
    }

    /// The maximum bytes of `files[].text`, which is stored in the replicated state.
    package static let inlineLimit = 256 << 10
    /// The size limit in bytes of templates and other inline texts.
    ///
    /// A 0.4.0 leader also applies it to `files[].text`.
    package static let textLimit = 64 << 10

    package var source: Source
    /// An absolute path in the container.
    package var target: String
    /// SHA-256 of the content, as it is sent or fetched.
    package var digest: String?
    /// SHA-256 of an uploaded folder without its modification times; only services, stacks and functions have it.
    package var contentDigest: String?
    /// The name of the secret with the download credentials.
    package var login: String?
    /// Whether it is an archive whose content goes into the folder `target`.
    package var unpacks = false
    /// Whether the file is executable.
    package var isExecutable = false
    /// Whether the job's environment variables are substituted in the file; see ``expandTemplate(_:with:)``.
    package var isTemplate = false
    /// What the upload of a folder leaves out, as lines of a `.gitignore` file.
    @OmitEmpty package var exclusions: [String] = []
    /// True if an upload is mounted read-only, and hides the image's files at `target`.
    @OmitEmpty package var isReadOnly = false
    /// True if an uploaded folder is merged into the volume that is mounted at `target`.
    @OmitEmpty package var goesIntoVolume = false
    /// The extra container that gets it; nil is the main container.
    package var container: String?

    package init(_ source: Source, target: String) {
        self.source = source
        self.target = target
    }

    /// Whether it comes from the submitting machine.
    package var isUpload: Bool { if case .upload = source { true } else { false } }

    /// Whether the content is pinned by a digest, so that checkpoints can omit the file and any node can fetch it
    /// again.
    package var isPinnedByDigest: Bool { digest != nil && !isTemplate }

    /// A template with `${NAME}` replaced by the variable, and `$${` by `${`.
    ///
    /// - Throws: ``TemplateError`` if a variable is not set or the result exceeds 16 MiB.
    package static func expandTemplate(
        _ template: [UInt8],
        with variables: [String: String]
    ) throws(TemplateError) -> [UInt8] {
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
                guard let value = variables[text] else { throw TemplateError(name: text) }
                result += value.utf8
                rest = rest.dropFirst(name.count + 2)
            } else {
                result.append(byte)
            }
            // Without this limit, a large variable that is named thousands of times could exhaust the memory.
            guard result.count <= 16 << 20 else { throw TemplateError(name: nil) }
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
package struct TemplateError: Error, Equatable, CustomStringConvertible {
    /// The variable that is not set; nil if the result grew too long instead.
    let name: String?

    package var description: String {
        name.map { "the job has no variable \($0.prefix(80)); set it in `env`, or write $${ for a plain ${" }
            ?? "it is longer than 16 MiB with its variables; name them less often"
    }
}

/// A key or prefix in a bucket of S3-compatible storage.
package struct S3Location: Sendable, Codable, Equatable, CustomStringConvertible {
    /// The bucket's name, which on Ceph may be `TENANT:BUCKET`.
    package var bucket: String
    /// The key or prefix, without a slash at either end; may be empty.
    package var key: String

    /// Reads `s3://BUCKET/KEY`.
    package init?(text: String) {
        guard let url = URLParts(text, scheme: "s3"), text.utf8.count <= 1024 else { return nil }
        let parts = url.afterScheme.split(separator: "/")
        guard let first = parts.first, first.first != ".", !parts.contains(".."), !parts.contains("."),
            first.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || ".-_:".contains($0)) }),
            first.count(where: { $0 == ":" }) <= 1,
            // `HOST:PORT` is a common mistake, and no bucket of a tenant.
            !first.contains(":") || !first.drop(while: { $0 != ":" }).dropFirst().allSatisfy(\.isNumber)
        else { return nil }
        bucket = String(first)
        key = parts.dropFirst().joined(separator: "/")
    }

    /// The location of a relative path below this prefix.
    package func appending(_ path: String) -> S3Location {
        var place = self
        place.key = [key, path].filter { !$0.isEmpty }.joined(separator: "/")
        return place
    }

    package var description: String { "s3://\(bucket)\(key.isEmpty ? "" : "/\(key)")" }
}

/// How one of the owner's secrets is passed to a job: as an environment variable, as a file, or both.
package struct SecretUse: Sendable, Codable, Equatable {
    /// The maximum size of a secret in bytes.
    package static let byteLimit = 64 << 10

    /// The secret's name; see ``isValidName(_:)``.
    package var name: String
    /// The name of the variable.
    package var variable: String?
    /// An absolute path in the container.
    package var target: String?
    /// The permission bits of the file; nil is 0400.
    package var mode: UInt32?
    /// The extra container that gets it; nil is the main container.
    package var container: String?

    package init(_ name: String, variable: String? = nil, target: String? = nil) {
        self.name = name
        self.variable = variable
        self.target = target
    }

    /// Whether a text can name a secret: up to 128 letters, digits and `-_.`, the first of them a letter or digit.
    package static func isValidName(_ text: String) -> Bool {
        text.utf8.count <= 128 && text.first.map { $0.isLetter || $0.isNumber } == true
            && text.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-_.".contains($0)) }
    }
}

/// The output to store when a container ends: its standard streams and selected files.
package struct JobOutput: Sendable, Codable, Equatable {
    /// Where the output is stored.
    package enum Destination: Sendable, Codable, Equatable, CustomStringConvertible {
        /// An absolute path on the node.
        case folder(path: String)
        case storage(S3Location)
        /// A new version of a dataset.
        case dataset(DatasetID)

        /// The destination of a relative path below this one.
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
            case .dataset(let name): "dataset \(name)"
            }
        }
    }

    /// The file names of standard output and standard error at the destination.
    package static let streamNames = (output: "stdout", errors: "stderr")

    package var destination: Destination
    /// Absolute paths in the container, or shell patterns; a plain path is stored under its base name.
    package var paths: [String] = []
    /// The entries of ``paths`` that must exist for the job to succeed.
    @OmitEmpty package var requiredPaths: [String] = []
    /// True if a dataset gets its version also when the program fails or is stopped.
    @OmitEmpty package var isAlwaysStored = false
    /// The name of the secret with the destination's credentials.
    package var login: String?

    package init(_ destination: Destination) { self.destination = destination }

    /// Whether a path or path component contains a wildcard.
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

    /// Whether the job sets any key of ``JobFiles``, which agents older than state format 9 would ignore.
    package var hasFiles: Bool { givenFiles != nil }

    /// Whether the job runs on its node's root file system instead of an image.
    package var runsOnNodeFiles: Bool { image == .rootFolder(path: "/") }

    /// The folder that holds the writable copy of its owner's project; nil if the job is no project.
    package var projectFolder: String? {
        datasets?.first { $0.isCopy && $0.reference.name.isPersonal && $0.target == "/project" }?.target
    }

    /// The folder on the node that its output goes to.
    package var outputFolder: String? { if case .folder(let path) = files.output?.destination { path } else { nil } }
}
