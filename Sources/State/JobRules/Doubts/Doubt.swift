package import JobModel

/// Something that is known against a job's result, which keeps the job from completing until a user accepts it.
package struct Doubt: Sendable, Codable, Equatable {
    /// What the doubt is about; the raw values are stored.
    package enum Kind: String, Sendable, Codable, CaseIterable {
        /// Files outside the container may not match the point from which the job continues.
        case files
        /// The job may have read damaged, incomplete or different input.
        case input
        /// Locks may not have kept other writers out.
        case locks
        /// The job's output may be incomplete.
        case output
    }

    private static let pathLimit = 12
    private static let pathLengthLimit = 300
    private static let messageLengthLimit = 400

    package let kind: Kind
    /// A sentence without its full stop and without paths, which follow it after a colon.
    package let message: String
    /// The first of the files in doubt, as the container sees them.
    package private(set) var paths: [String]
    /// The number of further files and their common folder, as the end of a list.
    private var otherPaths: String?
    /// Whether a user has said that the job may complete all the same.
    package var isAccepted: Bool

    /// Creates a doubt of bounded size.
    package init(_ kind: Kind, _ message: String, paths: [String] = [], isAccepted: Bool = false) {
        self.kind = kind
        self.message = String(message.unicodeScalars.prefix(Self.messageLengthLimit))
        self.paths = paths.prefix(Self.pathLimit).map { String($0.unicodeScalars.prefix(Self.pathLengthLimit)) }
        self.isAccepted = isAccepted
        let rest = paths.dropFirst(Self.pathLimit).map { $0.split(separator: "/").dropLast() }
        guard let first = rest.first else { return }
        let common = rest.reduce(first) { common, path in common.prefix(zip(common, path).prefix(while: ==).count) }
        let folder = common.map { "/" + $0 }.joined().unicodeScalars.prefix(Self.pathLengthLimit)
        otherPaths = " and \(rest.count) more in \(String(folder))/"
    }

    /// The doubt as a sentence that names its files.
    package var text: String { paths.isEmpty ? "\(message)." : "\(message): \(pathList)." }

    /// The doubt without the names of files, for a job whose names must stay out of the replicated log.
    package var withoutPaths: Doubt {
        Doubt(kind, message, paths: paths.isEmpty ? [] : ["[path withheld]"], isAccepted: isAccepted)
    }

    /// Names the first paths, and the folder that holds the rest.
    package static func list(_ paths: [String]) -> String { Doubt(.files, "", paths: paths).pathList }

    private var pathList: String { paths.joined(separator: ", ") + (otherPaths ?? "") }
}

/// A job's doubts, and what its user has said about them.
package struct JobDoubts: Sendable, Codable, Equatable {
    /// How far a job had come when it failed because of its doubts.
    package enum End: String, Sendable, Codable {
        /// Its program has work left.
        case stopped
        /// Its program had succeeded.
        case succeeded
    }

    private static let limit = 8

    /// The newest doubts, oldest first.
    package private(set) var all: [Doubt] = []
    /// Set while the job has failed with the reason `resultInDoubt`, and until an accepted success completes it.
    package internal(set) var end: End?
    /// Set while the failed job stays out of the archive, so that it can be accepted.
    @OmitEmpty var isKept = false
    /// Set from a user's word until the next start, which then takes the files as they are.
    @OmitEmpty package internal(set) var acceptsFiles = false
    /// The checkpoint that was being restored when the files came into doubt.
    var restored: CheckpointGeneration?
    /// The newest imported checkpoint, whose files no journal describes.
    var imported: CheckpointGeneration?

    /// The doubts that nobody has accepted.
    package var open: [Doubt] { all.filter { !$0.isAccepted } }

    mutating func add(_ doubt: Doubt) {
        guard !all.contains(doubt) else { return }
        all.append(doubt)
        // An accepted doubt must never displace the last open one.
        if all.count > Self.limit { all.remove(at: all.firstIndex(where: \.isAccepted) ?? 0) }
    }

    /// Accepts the doubts; the files count as accepted only if `newest`, from which the job continues, was in doubt.
    mutating func accept(continuing: Bool, from newest: CheckpointGeneration?) {
        for index in all.indices { all[index].isAccepted = true }
        isKept = false
        guard continuing else { return }
        end = nil
        acceptsFiles = (restored.take() ?? newest) == newest
    }
}

extension JobRecord {
    /// Whether something is known against the job's result that nobody has accepted.
    package var isInDoubt: Bool { result.doubts?.all.contains { !$0.isAccepted } == true }

    /// Whether the job, or a job of this array or workflow, has failed with the reason `resultInDoubt`.
    var hasFailedInDoubt: Bool {
        result.doubts?.end != nil || tasks?.runs.contains(where: \.status.isInDoubt) == true
            || flow?.steps?.contains { $0.isInDoubt } == true
    }

    /// Whether a new doubt would let the job run on, because its user's word covers it or the job has no result.
    package func accepts(_ doubt: Doubt) -> Bool {
        if doubt.isAccepted || specification.checkpoint.onConflict == .continue || !hasResult { return true }
        // Files come into doubt anew with each crash. Other causes are found again at each start.
        if doubt.kind == .files { return result.doubts?.acceptsFiles == true }
        return result.doubts?.all.contains { $0.isAccepted && $0.text == doubt.text } == true
    }

    /// Whether the job is work that ends; stopping a service would repair nothing.
    var hasResult: Bool { role.isRunnable && !role.runsUntilStopped && !isGPUServer }

    mutating func changeDoubts(_ body: (inout JobDoubts) -> Void) {
        var changed = result.doubts ?? JobDoubts()
        body(&changed)
        result.doubts = changed == JobDoubts() ? nil : changed
    }
}

extension Reason.Code {
    /// The job has failed because its result may be wrong.
    package static let resultInDoubt = Self(rawValue: "resultInDoubt")
}
