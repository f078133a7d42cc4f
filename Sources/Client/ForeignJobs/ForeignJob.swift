package import JobModel

/// Another system's job file converted to a Godwit job, with remarks on every difference.
package struct ForeignJob: Sendable {
    /// The format of a file; the raw value is its name in messages.
    package enum Kind: String, Sendable {
        case slurm = "Slurm script"
        case pbs = "PBS script"
        case kubernetes = "Kubernetes manifest"
        case marathon = "Marathon app"
        case chronos = "Chronos job"
        case nomad = "Nomad job"
        case compose = "compose file"
        case oscar = "function definition file of OSCAR or SCAR"
        case tosca = "TOSCA template"
    }

    /// A YAML and JSON parser.
    ///
    /// The caller supplies it, so that this module does not depend on the parsing library.
    package typealias Reader = (String) throws(DocumentProblems) -> DocumentNode

    /// The tags of Compose, which the parser must turn into a mapping from the tag to the value.
    package static let tags = ["!reset", "!override"]

    package let kind: Kind
    /// In the order of the file; those about the whole file come last.
    package let remarks: [Remark]
    /// The job's preferred name, used unless it is taken.
    package let name: String
    /// Whether the file uses all keys of a secret, so that the conversion needs ``Submitter/secretNames`` to list them.
    package let needsSecretNames: Bool
    /// The submitter's files that must be stored as secrets before the job is submitted, by the secret's name.
    package let secretFiles: [String: String]
    /// Whether a symbolic link's target must be mounted, so that the conversion needs ``Submitter/allowedFolders``.
    package let needsAllowedFolders: Bool
    /// Whether the job mounts a named volume, so that the conversion needs ``Submitter/volumeNames``.
    package let needsVolumeNames: Bool
    /// The stack of a service or step; nil for a job, a function and a service that stands alone.
    package let stack: String?
    /// Whether it is a step of its stack.
    let isStep: Bool
    /// The volumes that its stack must create.
    let createdVolumes: [(name: String, size: Double?)]
    /// A valid job document, whose source positions refer to the original file.
    let document: DocumentNode
    /// The explanatory comments of the converted file, by key path.
    let keyComments: [String: String]

    /// Decodes a script, replacing invalid UTF-8, or returns nil if the file is not a script.
    package static func text(ofScript bytes: [UInt8], assumingScript: Bool = false) -> String? {
        let repaired = { Array(String(decoding: bytes, as: UTF8.self).utf8) }
        guard let text = (try? TextDecoder.read(bytes)) ?? (try? TextDecoder.read(repaired())) else { return nil }
        return !assumingScript && Draft.scriptKind(of: text.parts(between: "\n")) == nil ? nil : text
    }

    /// Converts a file; nil if it is not in another system's format.
    ///
    /// - Throws: `DocumentProblems` if the file is invalid or cannot be converted. If it lacks only an
    ///   image, there is a single problem with the path `image` and line 0.
    package init?(text: String, by submitter: Submitter, reader: Reader) throws(DocumentProblems) {
        let draft = Draft(submitter)
        guard let kind = try draft.translate(text, reader: reader) else { return nil }
        [draft].connectVolumes()
        try self.init(finishing: draft, kind: kind)
    }

    init(finishing draft: Draft, kind: Kind) throws(DocumentProblems) {
        self.kind = kind
        document = try draft.finish()
        name = draft.name
        keyComments = draft.keyComments
        needsSecretNames = draft.needsSecretNames
        secretFiles = draft.secretFiles
        needsAllowedFolders = draft.needsAllowedFolders
        needsVolumeNames = draft.needsVolumeNames
        stack = draft.isService && !draft.isFunction ? draft.stack : nil
        isStep = draft.isStep
        createdVolumes = draft.createdVolumes
        remarks = draft.remarks.sorted { $0.sortKey < $1.sortKey }
    }

    /// Whether the file is a script, which runs as its submitter.
    package var isScript: Bool { kind == .slurm || kind == .pbs }

    /// Whether the job has a top-level key such as `user` or `notify`.
    package func has(_ key: String) -> Bool { document[key] != nil }

    /// Whether the job has a schedule, so that submitting it twice would duplicate every run.
    package var isScheduled: Bool { has("schedule") }

    /// The distinct differences in behaviour that are not in `accepted`, in file order.
    package func differences(beyond accepted: [Difference]) -> [Difference] {
        var found: [Difference] = []
        for case let next? in remarks.map(\.difference) where !(accepted + found).contains(next) { found.append(next) }
        return found
    }

    /// The first of `train`, `train-2`, `train-3` and so on that is not taken.
    package func name(avoiding taken: Set<String>) -> String {
        var candidate = name
        var number = 1
        while taken.contains(candidate) {
            number += 1
            candidate = label(from: String(name.prefix(62 - String(number).count))) + "-\(number)"
        }
        return candidate
    }
}

/// The inputs of a conversion besides the file: the user, their environment and the command-line options.
package struct Submitter {
    /// An image from the command line or the cluster's settings.
    package enum Image: Sendable, Equatable {
        /// A value for the `image:` key.
        ///
        /// If it is a path, it is absolute.
        case named(String)
        /// The absolute path of a root file system; `/` stands for the node's own programs.
        case rootFolder(String)
    }

    /// The submitter's view of the file system, by absolute paths.
    package struct Files {
        /// Lists the entries of a folder.
        package var names: (String) -> [String] = { _ in [] }
        /// Whether the path is an existing folder.
        package var isFolder: (String) -> Bool = { _ in true }
        /// Returns a symbolic link's content and final target, or nil if the path is not a link or the link dangles.
        package var link: (String) -> (text: String, destination: String)? = { _ in nil }
        /// Time of modification and size, as `stat -c %Y.%s` prints them; nil when there is no such file.
        package var modificationStamp: (String) -> String? = { _ in nil }

        package init() {}
    }

    /// The file's name without its folder.
    package var fileName = ""
    /// Whether the file came on standard input, so that it has no name of its own.
    package var isStandardInput = false
    /// The absolute path of the folder that holds the file.
    package var fileFolder = "/"
    /// The user's working directory, as an absolute path.
    package var folder = "/"
    /// Overrides the image that the file names.
    package var image: Image?
    /// The cluster's default image, for a file that names none.
    package var defaultImage: Image?
    /// The time of the submission.
    package var now = Timestamp.epoch
    /// The absolute paths that a node mounts automatically into a job without an image.
    package var automaticMounts: [String] = []
    /// The absolute path of the node folder to mount for each volume, by volume name.
    package var volumes: [String: String] = [:]
    /// The values of a template's inputs by name, in place of their defaults.
    package var inputs: [String: String] = [:]
    /// The names of the user's stored secrets, as far as they are known.
    package var secretNames: [String] = []
    /// Whether the file is only planned, so that no secret is stored for it.
    package var isPlan = false
    /// The names of the user's volumes, as far as they are known.
    package var volumeNames: [String] = []
    /// The stack for the file's services, in place of the project or group that the file names.
    package var stackName: String?
    /// The folders that the user may mount, or nil if there is no restriction.
    package var allowedFolders: [(path: String, isWritable: Bool)]?
    /// The raw content of the file, so that a script can be passed on byte for byte.
    package var bytes: [UInt8] = []
    /// Options of `sbatch` from the command line; each text is split as a shell would.
    package var sbatchOptions: [String] = []
    /// Options of `qsub` from the command line; each text is split as a shell would.
    package var qsubOptions: [String] = []
    /// The details of the call if the job is submitted with Godwit's `sbatch` command; otherwise nil.
    package var sbatch: SbatchCall?
    /// Whether the job is printed instead of submitted; a printed job must not reveal the user's whole environment.
    package var isPrinted = false
    /// Applies only to batch scripts.
    package var umask = 0o022
    /// Applies only to batch scripts.
    package var arguments: [String] = []
    /// As `uid:gid`.
    package var user = "0:0"
    /// The user's login name.
    package var userName = ""
    /// The name of the user's machine.
    package var host = ""
    /// A unique substitute job number, for PBS jobs and for Slurm jobs that the cluster does not number.
    package var fallbackJobNumber = 1
    /// Looks up one of the user's environment variables.
    package var environment: (String) -> String? = { _ in nil }
    /// The names of the user's environment variables.
    package var environmentNames: [String] = []
    package var files = Files()
    /// The content of a file of the user's by its absolute path; nil when it cannot be read.
    package var readFile: (String) -> [UInt8]? = { _ in nil }

    package init() {}
}
