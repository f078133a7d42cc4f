import ClusterState
import Containers
import HTTPClient
import JobModel
import Jobs
import LinuxSystem
import Replication

/// Stores the result of a triggered function call, replacing any result of an earlier version of the same input.
///
/// It deletes nothing that may belong to another input or function, and warns instead. No warning names a file.
struct ResultDelivery {
    /// The modification times of a result's files, by relative path with a leading slash.
    private typealias FileTimes = [String: Timestamp]

    let files: FileService
    let call: JobRecord
    /// The decrypted specification, which has the names of the inputs.
    let specification: JobSpecification
    /// The local folder with the call's result.
    let folder: String

    private var name: String { specification.resultFolder }

    /// Stores the result, and returns warnings for the call.
    func store(at destination: JobOutput.Destination, modified: Timestamp?) async throws -> [String] {
        let newFiles = try await tryOnThread { [folder] in
            // If the program has removed or replaced its output folder, treat the result as empty.
            if FileSystem.status(folder)?.kind != .folder {
                try FileSystem.removeAll(folder)
                try FileSystem.createFolder(folder)
            }
            return Self.content(try FileSystem.tree(at: folder))
        }
        let place = specification.files.output?.paths.isEmpty == false ? "`output.paths`" : "$TMP_OUTPUT_DIR"
        let emptyWarning = newFiles.isEmpty ? ["It has no result, because it wrote no file to \(place)."] : []
        switch destination {
        case .folder(let path): return try await emptyWarning + store(newFiles, inFolder: path, modified: modified)
        case .storage(let bucket): return try await emptyWarning + store(newFiles, inBucket: bucket.appending(name))
        case .dataset: throw FileProblem("the result of a call cannot become a dataset")
        }
    }

    private func store(_ newFiles: FileTimes, inFolder path: String, modified: Timestamp?) async throws -> [String] {
        let userFiles = try files.requireNodeFiles().userFiles
        let context = await files.replica.state.securityContext(of: call)
        let existingFiles =
            name.isEmpty ? [:] : try? await Self.content(userFiles.content(of: name, in: path, under: context))
        let staleFiles = existingFiles?.filter { newFiles[$0.key] == nil }
        let blocker = await blocker(toDeleting: staleFiles)
        // A repeated delivery keeps the existing files, because replacing them would trigger a downstream function
        // again.
        let isRepeated = staleFiles?.isEmpty == true && existingFiles?.values.contains { $0 == modified } == true
        let overwritten = try await userFiles.deliver(
            folder,
            to: path,
            below: name.unicodeScalars.split(separator: "/").map { String($0) },
            hidesNames: true,
            modified: modified,
            replacesFolder: blocker == nil && !isRepeated,
            under: context
        )
        return warnings(blocker, overwritten: overwritten, staleFiles: staleFiles)
    }

    private func store(_ newFiles: FileTimes, inBucket place: S3Location) async throws -> [String] {
        let login = specification.files.output?.login ?? ""
        let secret = try await files.retryingDuringElections { try await files.secret(login, of: call) }
        let storage = try ObjectStorage(secret: secret, named: login)
        let http = await files.http(storingFor: call)
        func send(_ method: String, _ path: String, accepting statuses: [Int]) async throws -> Bool {
            try await storage.send(through: http, files.retries, accepting: statuses) {
                storage.request(method, place.appending(String(path.unicodeScalars.dropFirst())))
            }.isSuccess
        }
        var existingFiles: FileTimes? = [:]
        if name.isEmpty {
            // Check each file with HEAD, because all results share this prefix and a listing would be long.
            for path in newFiles.keys where try await send("HEAD", path, accepting: [400, 403, 404, 405, 501]) {
                existingFiles?[path] = .epoch
            }
        } else {
            existingFiles = try? await BucketListing(of: place, secret: secret, named: login).modificationTimes(
                through: http
            )
        }
        let links = try await files.upload(folder, to: place, in: storage, for: call)
        guard links.isEmpty else {
            throw FileProblem("storage cannot hold links, and \(links.count) lead to nothing that the call has written")
        }
        let staleFiles = existingFiles?.filter { newFiles[$0.key] == nil }
        var blocker = await blocker(toDeleting: staleFiles)
        for path in (staleFiles ?? [:]).keys where blocker == nil {
            if try await !send("DELETE", path, accepting: [403]) { blocker = "its key may not delete objects" }
        }
        return warnings(
            blocker,
            overwritten: newFiles.keys.count { existingFiles?[$0] != nil },
            staleFiles: staleFiles
        )
    }

    /// The reason that old files must not be deleted from the result's folder; nil if only this input uses the folder.
    ///
    /// `staleFiles` are the files in the folder that the new result lacks.
    private func blocker(toDeleting staleFiles: FileTimes?) async -> String? {
        guard !name.isEmpty else { return "with `results: flat`, all inputs share one folder" }
        guard specification.function?.batchFiles == 1 else { return "batches with the same first file share a folder" }
        guard let staleFiles else { return "its folder cannot be listed" }
        let state = await files.replica.state
        let place = specification.files.output?.destination.appending(name).description ?? ""
        guard let function = call.parent.flatMap(state.job),
            let isShared = try? await files.replica.answer(
                SharedOutputQuery(function: function.id, place: place),
                for: files.node
            )
        else { return "its node does not know whether other functions use that folder" }
        guard !isShared else { return "another function has the same `output.to`" }
        guard staleFiles.values.allSatisfy({ $0 + BucketListing.timeResolution >= function.submitted }) else {
            return "its folder has files that are older than the function"
        }
        if !staleFiles.isEmpty, (try? await hasInputsBelow()) != false {
            return "other inputs may have results below it"
        }
        return nil
    }

    /// Whether other inputs have this input's name as a prefix, as `a/b` can exist beside `a` in a bucket.
    private func hasInputsBelow() async throws -> Bool {
        guard let trigger = specification.files.trigger, case .storage(let place) = trigger.source else { return false }
        let login = trigger.login ?? ""
        var listing = try await BucketListing(
            of: place.appending(name),
            secret: files.secret(login, of: call),
            named: login
        )
        return try await listing.next(through: files.http(for: call))?.isEmpty == false
    }

    private func warnings(_ blocker: String?, overwritten: Int, staleFiles: FileTimes?) -> [String] {
        guard let blocker else { return [] }
        guard let staleFiles else { return ["Files of an earlier result may remain: \(blocker)."] }
        let effects =
            (overwritten > 0 ? ["overwrote existing files (\(overwritten))"] : [])
            + (staleFiles.isEmpty ? [] : ["is stored beside other files (\(staleFiles.count))"])
        return effects.isEmpty ? [] : ["Its result \(effects.joined(separator: " and ")): \(blocker)."]
    }

    private static func content(_ entries: [FileSystem.TreeEntry]) -> FileTimes {
        FileTimes(entries.filter { $0.status.kind != .folder }.map { ($0.path, $0.status.modified) }) { $1 }
    }
}
