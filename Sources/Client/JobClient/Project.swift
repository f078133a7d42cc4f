package import ControlMessages
import DatasetFiles
import Digests
import FoundationEssentials
import JobFile
package import JobModel
import Recipes
import SwiftProtobuf
import Transport
import YAML

/// A folder whose files a command runs in, and the results to bring back from it.
package struct Project: Sendable {
    /// What one of a project's personal datasets holds.
    package enum Purpose: String, Sendable {
        case code, context, image, results, delivery
    }

    /// The folder's name as a DNS label, short enough for the names that are derived from it.
    ///
    /// Folders of the same name share their datasets. That mixes nothing, because jobs name exact versions.
    package let name: String
    /// The files, folders and patterns to bring back, relative to the folder.
    package private(set) var fetchedPaths: [String] = []

    init(named text: String) {
        let words = text.lowercased().split { !isDNSLabel(String($0)) }
        let label = words.joined(separator: "-").prefix(40).split(separator: "-").joined(separator: "-")
        name = label.isEmpty ? "project" : label
    }

    /// Refuses a path to fetch that is not inside the folder.
    package init(folderName: String, fetching paths: [String]) throws {
        self.init(named: folderName)
        var all = Set<String>()
        for path in paths {
            let parts = path.split(separator: "/").filter { $0 != "." }
            guard !path.hasPrefix("/"), !parts.isEmpty, !parts.contains("..") else {
                throw SubmissionFailure.usage(
                    "cannot fetch '\(path.prefix(100))': name a file or folder inside the project by its relative path, "
                        + "such as results"
                )
            }
            all.insert(parts.joined(separator: "/"))
        }
        fetchedPaths = all.filter { path in !all.contains { path.hasPrefix($0 + "/") } }.sorted()
    }

    /// The project of a dataset, also if that is not one of a project's own.
    init(of dataset: DatasetID) {
        let label = dataset.rawValue.split(separator: "~").last ?? ""
        let suffix = [Purpose.code, .context].map { "-\($0)" }.first(where: label.hasSuffix) ?? ""
        self.init(named: String(label.dropLast(suffix.count)))
    }

    /// The personal dataset for a purpose; `user` is that of the connection.
    package func dataset(_ purpose: Purpose, of user: String?) throws -> DatasetID {
        guard let user, let dataset = DatasetID(text: "\(user)~\(name)-\(purpose)") else {
            throw RPCFailure.local("projects and builds belong to a user; connect with a user's certificate or token")
        }
        return dataset
    }
}

extension Submission {
    /// Uploads what has changed in a project's folder, and returns the version that has exactly its files.
    package mutating func upload(_ project: Project, from folder: String) async throws -> Int {
        let dataset = try await project.dataset(.code, of: user())
        let (reply, snapshot) = try await RPCFailure.ofLocalFiles {
            try await transfer(dataset.rawValue).upload(folder, rules: .project(except: []))
        }
        builds.uploaded = (DatasetVersionID(dataset, Int(reply.version)), snapshot)
        return Int(reply.version)
    }

    /// Submits the source as a job that runs in a copy of an uploaded version of the project.
    ///
    /// If the environment must be built first, the job waits for that in the cluster.
    package func run(
        _ project: Project,
        version: Int,
        origin: FolderOrigin? = nil,
        allowInfeasible: Bool = false,
        idempotencyKey: String? = nil,
        willSubmit: () -> Void = {}
    ) async throws -> WireProjectRunReply {
        let user = try await user()
        // A repeated request must choose the same name.
        let digest = try RunningDigest.of(text: idempotencyKey ?? "\(UInt64.random(in: .min ... .max))")
        let number = 100_000 + (Int(digest.prefix(8), radix: 16) ?? 0) % 900_000
        let code = DatasetVersionID(try project.dataset(.code, of: user), version)
        var job = ProjectJob(folder: Recipe.projectFolder, code: code, name: "\(project.name)-\(number)")
        if !project.fetchedPaths.isEmpty {
            job.results = (try project.dataset(.results, of: user), project.fetchedPaths)
        }
        var submission = self
        submission.builds.origins[code] = origin
        do throws(DocumentProblems) {
            submission.source.content = Data(try job.text(completing: YAMLDocument.read(Array(source.content))).utf8)
        } catch {
            throw SubmissionFailure.invalidDocument(source, .local(error.description, problems: error.problems))
        }
        var reply = WireProjectRunReply()
        var awaited: [WireImageBuildJob] = []
        submission.builds.report = { event in
            if case .awaited(let build) = event { awaited.append(build) }
            builds.report(event)
        }
        reply.job = try await submission.submit(
            allowInfeasible: allowInfeasible,
            idempotencyKey: idempotencyKey,
            willSubmit: willSubmit
        )
        reply.builds = awaited
        return reply
    }
}
