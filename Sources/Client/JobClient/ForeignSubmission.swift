import ClusterModel
import Transport
import ControlMessages
import ForeignJobs
import FoundationEssentials
import Methods

// Submission of other systems' job files.
extension Submission {
    /// The maximum number of attempts to find a free name, which concurrent submissions may take first.
    private static let attemptLimit = 100
    /// A key that agents of version 0.6.0 do not know.
    private static let keepFilesKey = "checkpoint.keepFiles"

    /// Converts the file, or returns nil if it is not in another system's format.
    func foreignJob(isPlan: Bool) async throws -> ForeignJob? {
        try await convert(isPlan: isPlan) { defaults in
            try conversion.job(
                source,
                by: submitter,
                defaults: defaults,
                reportsParseErrors: conversion.firstGivenOption != nil
            ).map {
                [$0]
            } ?? []
        }.first
    }

    /// Converts the file, and asks the cluster only for what the conversion turns out to need.
    func convert(isPlan: Bool, _ translate: (ClusterDefaults) throws -> [ForeignJob]) async throws -> [ForeignJob] {
        var defaults = ClusterDefaults()
        defaults.isPlan = isPlan
        var jobs = [ForeignJob]()
        var needsAccess = conversion.image == "/"
        do { if !needsAccess { jobs = try translate(defaults) } } catch SubmissionFailure.invalidDocument(
            _,
            let failure
        )
            where conversion.image == nil
            && failure.problems.map({ $0.path == "image" && $0.position.line == 0 }) == [true]
        {
            needsAccess = true
        }
        // Tolerate refusals: a user who may only plan cannot list secrets.
        if needsAccess || jobs.contains(where: { $0.needsAllowedFolders || $0.isScript }) {
            defaults =
                try await unlessRefused { ClusterDefaults(try await $0.call(.accessShow), user: $0.user) } ?? defaults
            defaults.isPlan = isPlan
            jobs = try translate(defaults)
        }
        if jobs.contains(where: \.needsSecretNames) {
            defaults.secretNames = try await unlessRefused { try await $0.call(.secretList).secrets.map(\.name) } ?? []
        }
        if jobs.contains(where: \.needsVolumeNames) {
            defaults.volumeNames = try await unlessRefused { try await $0.call(.volumeList).volumes.map(\.name) } ?? []
        }
        return defaults.secretNames.isEmpty && defaults.volumeNames.isEmpty ? jobs : try translate(defaults)
    }

    /// Stores the files that converted jobs use as secrets.
    func storeSecretFiles(of jobs: [ForeignJob]) async throws {
        let paths = Dictionary(jobs.flatMap { $0.secretFiles.map { ($0.key, $0.value) } }) { first, _ in first }
        // All are read first, so that a missing file changes no secret.
        let requests = try paths.sorted { $0.key < $1.key }.map { name, path in
            var request = WireSecretSetRequest()
            request.name = name
            request.value = Data(try submitter.files.read(path))
            return request
        }
        for request in requests { _ = try await withConnection { try await $0.call(.secretSet, request) } }
    }

    /// Reports the remarks and, if all differences are accepted, passes the job to `sendRequest` under the first free
    /// name.
    func perform<Reply>(
        with job: ForeignJob,
        isPlan: Bool,
        _ sendRequest: (WireDocument) async throws -> Reply
    ) async throws -> Reply {
        report(.remarks(job.remarks))
        let differences = job.differences(beyond: conversion.acceptedDifferences)
        guard differences.isEmpty else {
            throw SubmissionFailure.differs(job.kind, accept: conversion.acceptedDifferences + differences)
        }
        if !isPlan { try await storeSecretFiles(of: [job]) }
        var taken = job.isScheduled || conversion.sbatch != nil ? [] : try await takenNames()
        var omittedKeys = Set<String>()
        var attemptCount = 0
        while true {
            let name = job.name(avoiding: taken)
            var document = source
            document.name += " (converted)"
            document.content = Data(job.text(named: name, without: omittedKeys).utf8)
            do { return try await sendRequest(document) } catch let error as any AgentFailure {
                let failure = error.rpcFailure
                attemptCount += 1
                if failure.reason.code == .nameTaken, !job.isScheduled, attemptCount < Self.attemptLimit {
                    taken.insert(name)
                } else if failure.reason.code == .notifyForbidden,
                    omittedKeys.insert("notify").inserted
                {
                    report(.remarks([Remark(note: "no mail is sent: administrators do not allow its address here")]))
                } else if failure.problems.contains(where: { $0.path == Self.keepFilesKey }),
                    omittedKeys.insert(Self.keepFilesKey).inserted
                {
                    report(.remarks([Remark(note: "until the agents are upgraded, \(Self.keepFilesKey) is left out")]))
                } else if failure.code == .forbidden, job.isScript, job.has("user"), omittedKeys.insert("user").inserted
                {
                    // Retry without `user`: if the submitter is mapped to a Unix user, the cluster runs the script as
                    // that Unix user instead of the submitter's local UID.
                    continue
                } else {
                    throw error.located(in: document)
                }
            }
        }
    }

    /// The names of the jobs that have not ended; none for a user who may not list them.
    private func takenNames() async throws -> Set<String> {
        try await withConnection { connection in
            var names: Set<String> = []
            do {
                try await WireJobListRequest().forEachPage {
                    try await connection.call(.jobList, $0)
                } _: { page in
                    names.formUnion(page.jobs.map(\.name))
                }
            } catch let failure as any AgentFailure where failure.rpcFailure.code == .forbidden {}
            return names
        }
    }
}
