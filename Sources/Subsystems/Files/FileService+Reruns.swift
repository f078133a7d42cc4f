package import ClusterState
package import Containers
package import JobModel
import Jobs
import LinuxSystem
import Replication

// Results at the destinations of users, where those of earlier runs may be.
extension FileService {
    /// Stores a folder as the result of a run in the bucket of the job's `output.to`.
    package func store(_ folder: String, as run: ResultRun, for id: JobID) async throws -> ResultPlacement {
        let job = try await record(id)
        guard let output = job.specification.files.output, case .storage(let root) = output.destination else {
            throw FileProblem("its output has no bucket")
        }
        let name = output.login ?? ""
        let login = try await retryingDuringElections { try await secret(name, of: job) }
        return try await store(folder, as: run, at: root, in: ObjectStorage(secret: login, named: name), for: job)
    }

    func store(
        _ folder: String,
        as run: ResultRun,
        at root: S3Location,
        in storage: ObjectStorage,
        for job: JobRecord
    ) async throws -> ResultPlacement {
        let result = BucketResult(
            run: run,
            root: root,
            storage: storage,
            http: await http(storingFor: job),
            retries: retries
        )
        return try await result.store(folder) { try await upload(folder, to: $0, in: storage, for: job) }
    }

    /// Stores the result of a triggered call, and returns warnings, which name no file.
    ///
    /// `specification` is the decrypted one, which has the names of the inputs.
    func store(
        resultOf call: JobRecord,
        _ specification: JobSpecification,
        from folder: String,
        at destination: JobOutput.Destination,
        modified: Timestamp?
    ) async throws -> [String] {
        let isEmpty = try await tryOnThread {
            // If the program has removed or replaced its output folder, treat the result as empty.
            if FileSystem.status(folder)?.kind != .folder {
                try FileSystem.removeAll(folder)
                try FileSystem.createFolder(folder)
            }
            return try FileSystem.tree(at: folder).allSatisfy { $0.status.kind == .folder }
        }
        // Only a call of the same function for the same inputs is a rerun.
        let function = splitIndex(specification.name)?.parent ?? specification.name
        let inputs = (specification.files.call?.inputs ?? []).map(\.name)
        let run = ResultRun(
            of: (["\(call.submitter)/\(function)"] + inputs).joined(separator: "\n"),
            name: "\(call.id)-\(call.incarnation)",
            isGood: true,
            subfolders: specification.resultFolder.unicodeScalars.split(separator: "/").map { String($0) }
        )
        let placement: ResultPlacement
        switch destination {
        case .folder(let path):
            placement = try await requireNodeFiles().userFiles.store(
                folder,
                as: run,
                in: path,
                hidesNames: true,
                modified: modified,
                under: replica.state.securityContext(of: call)
            )
        case .storage: placement = try await store(folder, as: run, for: call.id)
        case .dataset: throw FileProblem("the result of a call cannot become a dataset")
        }
        guard placement.skippedLinks.isEmpty else {
            let count = placement.skippedLinks.count
            throw FileProblem("storage cannot hold links, and \(count) lead to nothing that the call has written")
        }
        await didStore(placement, of: call)
        let place = specification.files.output?.paths.isEmpty == false ? "`output.paths`" : "$TMP_OUTPUT_DIR"
        return (isEmpty ? ["It has no result, because it wrote no file to \(place)."] : [])
            + placement.warnings(at: destination)
    }

    /// Notes where displaced files have gone, and hands superseded ones to the trash.
    package func didStore(_ placement: ResultPlacement, of job: JobRecord) async {
        guard let destination = job.specification.files.output?.destination else { return }
        await didStore(placement, at: destination, of: job, isReported: true)
    }

    func didStore(
        _ placement: ResultPlacement,
        at destination: JobOutput.Destination,
        of job: JobRecord,
        isReported: Bool
    ) async {
        guard let previous = placement.previous else { return }
        if isReported { await recordEvent(job.id, .resultMovedAside(to: "\(destination.appending(previous))")) }
        // Nobody would have the key to a bucket in seven days, so objects are left to its lifecycle rules.
        guard placement.isDisposable, case .folder(let root) = destination, await replica.state.hasNewestFormat else {
            return
        }
        let result = ReplacedResult(
            job: job.id,
            node: node,
            origin: absolute(root, from: "/"),
            path: absolute(previous, from: root),
            size: .bytes(placement.previousBytes),
            time: now()
        )
        // If the trash does not take the files, they stay until their owner deletes them.
        await bestEffort("put a replaced result into the trash", of: job.id) {
            try await replica.propose(.trash(.trashResult(result)))
        }
    }
}
