import ForeignJobs
import FoundationEssentials
import JobClient

/// The user for whom a document is converted, and whose files are uploaded with it.
public struct JobSubmitter: Sendable {
    private(set) var context: SubmitterContext

    /// The absolute path of the folder in which a converted script runs; nil stands for the document's folder.
    public var folder: String? {
        get { context.folder }
        set { context.folder = newValue }
    }

    /// The user of this process, with its environment, umask, working directory, time zone and files.
    ///
    /// A document can then send any file and environment variable that this process can read to the cluster.
    public static var current: JobSubmitter {
        let environment = ProcessInfo.processInfo.environment
        return JobSubmitter(context: .currentProcess(environment: { environment[$0] }, names: Array(environment.keys)))
    }
}

extension JobSubmitter {
    /// A submitter with only the given environment and files, by absolute paths; nothing is read from this machine.
    ///
    /// A converted script runs as `uid:gid`. A deadline without a time zone is in UTC.
    public init(
        name: String,
        uid: UInt32,
        gid: UInt32,
        umask: Int = 0o022,
        environment: [String: String] = [:],
        files: [String: [UInt8]] = [:]
    ) {
        context = SubmitterContext(user: "\(uid):\(gid)", userName: name, files: InMemoryFiles(files))
        context.umask = umask & 0o777
        context.environmentNames = Array(environment.keys)
        context.environment = { environment[$0] }
    }
}

/// Options for converting another system's job file, matching those of `godwit job submit`.
public struct JobConversionOptions: Sendable, Hashable {
    /// Replaces the file's image: `python:3.12`, `./image.tar`, or `./folder` with a root file system.
    public var image: String?
    /// The node folder to mount for each volume, by volume name.
    public var volumes: [String: String]
    /// Options of `sbatch`, which override those of the script; each text is split as a shell would.
    public var sbatch: [String]
    /// Options of `qsub`, which override those of the script; each text is split as a shell would.
    public var qsub: [String]
    /// The arguments of a script.
    public var arguments: [String]
    /// The values of ``JobNote/difference`` to tolerate.
    ///
    /// Any other difference causes the job to be refused.
    public var accepted: [String]

    /// By default nothing is added and no difference is accepted.
    public init(
        image: String? = nil,
        volumes: [String: String] = [:],
        sbatch: [String] = [],
        qsub: [String] = [],
        arguments: [String] = [],
        accepted: [String] = []
    ) {
        self.image = image
        self.volumes = volumes
        self.sbatch = sbatch
        self.qsub = qsub
        self.arguments = arguments
        self.accepted = accepted
    }

    func conversion(ofFile file: String?) throws -> Conversion {
        var conversion = Conversion()
        conversion.file = file
        conversion.image = image
        conversion.volumes = volumes
        conversion.sbatchOptions = sbatch
        conversion.qsubOptions = qsub
        conversion.arguments = arguments
        conversion.acceptedDifferences = try accepted.map { name in
            if let difference = Difference(rawValue: name) { return difference }
            let known = Difference.allCases.map(\.rawValue).joined(separator: ", ")
            throw GodwitError(.invalid, "there is no difference '\(name)' to accept; use one of \(known)")
        }
        return conversion
    }
}

/// A note on a setting that the conversion changed or dropped.
public struct JobNote: Sendable, Hashable, CustomStringConvertible {
    /// Counted from 1; nil for the whole file.
    public let line: Int?
    /// The key or directive as the file has it; empty for the whole file.
    public let subject: String
    /// The kind of change in behaviour, such as `nodes`, or nil if the job's result is unaffected.
    public let difference: String?
    /// A human-readable description of the behaviour in Godwit.
    public let message: String
    /// The whole note as one line.
    public let description: String

    init(_ remark: Remark) {
        line = remark.line > 0 ? remark.line : nil
        subject = remark.subject
        difference = remark.difference?.rawValue
        message = remark.reason
        description = (remark.line > 0 ? "\(remark.line): " : "") + remark.text
    }
}
