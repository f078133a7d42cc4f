import ClusterModel
package import ControlMessages
import DatasetFiles
import FoundationEssentials
import LinuxSystem
import Methods
import Reports
import SwiftProtobuf
import Transport

/// Copies files and folders that a node has kept of an ended job into a folder on this machine.
package struct KeptFilesFetch {
    /// What the job's latest attempt with any files has left.
    package let kept: WireKeptOutput
    /// The job's state; empty if the cluster has forgotten the job.
    package let state: String
    /// A note about entries that are never written.
    package private(set) var warning: String?

    private let agent: any AgentConnection

    /// Finds the kept files of a job, also if the cluster has forgotten the job, or throws `notFound`.
    package init(of name: String, through agent: any AgentConnection) async throws {
        self.agent = agent
        let job = try await agent.unlessNotFound {
            try await agent.call(.jobShow, .with { $0.job.nameOrID = name }).job
        }
        let reply = try await agent.call(.keptList, .with { $0.job = job?.id ?? name })
        guard let newest = reply.files.max(by: { $0.incarnation < $1.incarnation }) else {
            throw Self.absence(of: job, named: name, reply)
        }
        guard Set(reply.files.map(\.job)).count == 1 else {
            let jobs = Set(reply.files.map { "\($0.name) (\($0.job))" }).sorted()
            throw RPCFailure(.conflict, "several jobs have kept files; name one of \(shortList(jobs))")
        }
        // The files of a failed attempt must not pass for the results of a later one.
        if let job, job.id == newest.job, job.incarnation > newest.incarnation,
            !["failed", "cancelled"].contains(job.state)
        {
            throw RPCFailure(
                .conflict,
                "job \(job.name) is \(job.state), and only an earlier attempt has kept files; get those with "
                    + "`godwit job fetch \(newest.id) --path PATH`"
            )
        }
        kept = newest
        state = job?.state ?? ""
    }

    private static func absence(of job: WireJobSummary?, named name: String, _ reply: WireKeptOutputReply) -> RPCFailure
    {
        if let warning = reply.warnings.first { return RPCFailure(.conflict, "its files were not found. \(warning)") }
        guard let job else {
            return RPCFailure(.notFound, "there is no job '\(name.prefix(100))'; see `godwit output list`")
        }
        guard job.hasEnded else {
            return RPCFailure(.conflict, "job \(job.name) is \(job.state); until it ends, use `godwit job cp`")
        }
        return RPCFailure(
            .notFound,
            "no files of job \(job.name) are kept. What a job writes outside its mounts is kept for 7 days if it does "
                + "not complete or is a project; see `godwit output list` and `godwit trash list`"
        )
    }

    /// Downloads the paths, and merges them into `folder`.
    ///
    /// - Throws: `FetchConflict` before anything is changed, unless `overwrites` is set.
    package mutating func fetch(_ paths: [String], into folder: String, overwrites: Bool) async throws -> FetchResult {
        let places = try Self.places(of: paths, below: kept.workingFolder)
        let isNew = !FileSystem.exists(folder)
        let staging = "\(folder)/.godwit-\(UInt64.random(in: 0 ... .max))"
        defer {
            try? FileSystem.removeAll(staging)
            if isNew, (try? FileSystem.list(folder, limit: 1)) == [] { try? FileSystem.removeAll(folder) }
        }
        let tree = staging + "/tree"
        for (index, place) in places.enumerated() {
            var request = WireKeptOutputRequest()
            request.job = kept.id
            request.path = place.path
            try FileSystem.createFolder("\(staging)/\(index)")
            try await agent.receiveKept(request, into: "\(staging)/\(index)")
            // The content of a folder has no name of its own.
            let target = place.name.isEmpty ? tree : "\(tree)/\(place.name)"
            try FileSystem.createFolder(FileSystem.parent(of: target))
            try FileSystem.move("\(staging)/\(index)/\(kept.id)", to: target, durably: false)
        }
        let source = SourceFolder(try PathDescriptor(tree))
        let manifest = try source.manifest(keepingTimes: true) { _, _ in }
        let run = FetchedRun(id: kept.job, name: kept.name, isGood: state == "completed", isWhole: false)
        var result = FetchResult(folder: folder)
        let target = try result.target(for: manifest, of: run, overwrites: overwrites)
        let (missing, writer) = try target.prepare()
        let reader = ContentReader(missing, of: manifest, in: source)
        while let piece = try reader.next() { try writer.append(piece) }
        try writer.finish()
        try result.finish(target)
        warning = target.warning
        return result
    }

    /// The container's paths with their names in the local folder, without those that another one contains.
    ///
    /// A path below the working folder keeps its relative path, and any other only its last name.
    static func places(of paths: [String], below workingFolder: String) throws -> [(path: String, name: String)] {
        let base = workingFolder.split(separator: "/")
        let all = Set(paths.map { absolute($0, from: "/" + base.joined(separator: "/")).split(separator: "/") })
        let places = all.filter { names in !all.contains { $0 != names && names.starts(with: $0) } }.map { names in
            let local = names.starts(with: base) ? names.dropFirst(base.count) : names.suffix(1)
            return (path: "/" + names.joined(separator: "/"), name: local.joined(separator: "/"))
        }
        for (one, other) in places.flatMap({ one in places.map { (one, $0) } }) where one.path != other.path {
            guard one.name.isEmpty || (other.name + "/").hasPrefix(one.name + "/") else { continue }
            throw RPCFailure(.invalid, "\(one.path) and \(other.path) would be mixed; fetch them into separate folders")
        }
        return places.sorted { $0.path < $1.path }
    }
}

extension AgentConnection {
    /// Downloads kept output or files into an existing folder, each under its ID.
    package func receiveKept(_ request: WireKeptOutputRequest, into root: String) async throws {
        var writer = TreeWriter(root: root)
        let kinds: [WireKeptOutputPiece.Kind: FileSystem.Status.Kind] = [
            .file: .file, .folder: .folder, .link: .symbolicLink,
        ]
        try await stream(.keptFetch, request) { piece in
            guard piece.kind != .more else { return try writer.append(Array(piece.data)) }
            try writer.add(
                kinds[piece.kind] ?? .other,
                at: piece.path,
                mode: piece.mode,
                modified: Timestamp(rawValue: piece.modifiedUnixNanoseconds),
                bytes: Array(piece.data)
            )
        }
        try writer.finish()
    }
}
