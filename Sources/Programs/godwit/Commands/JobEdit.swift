import Reports
import JobClient
import JobFile
import ArgumentParser
import JobModel
import ControlMessages
import FoundationEssentials
import LinuxSystem
import Methods
import SwiftProtobuf
import YAML

/// `godwit job edit`.
struct JobEdit: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "edit",
        abstract: "Change a job in your editor.",
        discussion: """
            Opens the job file in $VISUAL or $EDITOR. Priority, account, queue, reservation, time limit, memory and \
            CPU limit are changed in place, as by 'update' and 'resize'. Any other change cancels and resubmits the \
            job, after confirmation; a job that has ended is just resubmitted. If the change is refused, your file is \
            kept and its path is printed. JSON: the replies of those commands.

              godwit job edit train
              EDITOR='sed -i s/2GiB/4GiB/' godwit job edit train
            """
    )

    @OptionGroup var job: JobArgument

    @Flag(name: .shortAndLong, help: "Cancel and resubmit without asking.")
    var yes = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let (details, user) = try await options.withConnection(in: context) {
            (try await $0.call(.jobShow, .with { $0.job = job.reference }), $0.user)
        }
        guard !details.job.isServiceOrFunction else {
            let kind = details.job.kind
            throw CommandFailure(.failure, "\(details.job.name) belongs to a \(kind); use 'godwit \(kind) apply'")
        }
        // The changes name the job by its ID, so the agent cannot tell how it was named here.
        let (given, found) = (job.reference.nameOrID, details.job)
        let isPrefix = given != found.name && given != found.id && found.id.hasPrefix(given) && JobNumber(given) == nil
        guard !isPrefix, given != found.name || found.user == user else {
            throw CommandFailure(.failure, "to edit \(found.name), write \(found.user)/\(found.name) or its whole ID")
        }
        let now = Timestamp(seconds: context.now())
        guard details.job.parentID.isEmpty,
            let old = Self.parse(Array(details.specificationJson.utf8), in: "/", now: now),
            !details.job.hasCounts || old.array != nil || old.schedule != nil,
            try await !isScheduledWorkflow(details.job, old, in: context)
        else {
            throw CommandFailure(
                .failure,
                "\(details.job.name) is a workflow or a part of another job; use 'godwit job update' or 'resize', "
                    + "or resubmit its file"
            )
        }
        // The file has mode 0600 because it contains the values of `env`.
        let path =
            "\(context.environment("TMPDIR") ?? "/tmp")/godwit-\(old.name)-\(UInt32.random(in: 0 ... .max)).yaml"
        try File.replace(path, with: Array(old.editableDocument.yamlText.utf8), mode: 0o600)
        do {
            guard context.edit(path) else {
                throw CommandFailure(.failure, "the editor has failed; name another in $EDITOR")
            }
            var document = try DocumentArgument.singleFile(path).load(in: context)
            document.workingDirectory = try File.workingDirectory()
            let new = Self.parse(Array(document.content), in: document.workingDirectory, now: now)
            if new == old {
                context.diagnostics.write("godwit: nothing was changed\n")
            } else if let new, !details.job.hasEnded, Self.canChange(old, to: new, isParent: details.job.hasCounts) {
                try await change(details.job.id, from: old, to: new, in: context)
            } else {
                try await replace(details.job, old, with: new, as: document, by: user, in: context)
            }
        } catch var failure as CommandFailure {
            failure.message = "\(withoutFinalPeriod(failure.message)); your file is \(path)"
            throw failure
        }
        try? FileSystem.removeAll(path)
        return .success
    }

    /// Whether the job is a scheduled workflow, which cannot be edited because its file is not available.
    private func isScheduledWorkflow(
        _ job: WireJobSummary,
        _ old: JobSpecification,
        in context: CommandContext
    ) async throws -> Bool {
        guard old.schedule != nil, old.command.isEmpty else { return false }
        let graph = try await options.withConnection(in: context) {
            try await $0.call(.jobGraph, .with { $0.job.nameOrID = job.id })
        }
        return graph.jobs.contains { $0.name.hasPrefix(job.name + ".") }
    }

    private static func parse(_ bytes: [UInt8], in folder: String, now: Timestamp) -> JobSpecification? {
        try? JobSpecificationParser.parse(YAMLDocument.read(bytes), folder: folder, now: now)
    }

    private static func uploads(of job: JobSpecification) -> [(path: String, digest: String)] {
        var all = job.localFiles.filter { $0.need == .image }.map { ($0.path, job.files.imageDigest) }
        for input in job.files.inputs {
            if case .upload(let path) = input.source { all.append((path, input.digest)) }
        }
        return all.compactMap { path, digest in digest.map { (path, $0) } }
    }

    /// Whether `job update` and `job resize` can turn the old specification into the new one.
    private static func canChange(_ old: JobSpecification, to new: JobSpecification, isParent: Bool) -> Bool {
        var changed = old
        changed.scheduling = new.scheduling
        changed.scheduling.warning = old.scheduling.warning
        changed.array?.atOnce = new.array?.atOnce
        if !isParent {
            changed.resources.cpuLimit = new.resources.cpuLimit
            // `resize` cannot remove a memory limit that the job file set.
            changed.resources.memory = new.resources.memory ?? old.resources.memory
        }
        return changed == new
    }

    private func change(
        _ id: String,
        from old: JobSpecification,
        to new: JobSpecification,
        in context: CommandContext
    ) async throws {
        if new.scheduling != old.scheduling || new.array != old.array {
            let previous = old.scheduling
            let scheduling = new.scheduling
            var request = WireJobSteerRequest.with {
                $0.verb = "update"
                $0.jobs = [id]
            }
            if scheduling.priority != previous.priority { request.priority = Int32(scheduling.priority) }
            if new.array != old.array { request.atOnce = UInt32(new.array?.atOnce ?? 0) }
            if scheduling.account != previous.account { request.account = scheduling.account?.rawValue ?? "" }
            if scheduling.queue != previous.queue { request.queue = scheduling.queue?.rawValue ?? "" }
            if scheduling.reservation != previous.reservation {
                request.reservation = scheduling.reservation?.rawValue ?? ""
            }
            if scheduling.timeLimit != previous.timeLimit {
                request.longestRunSeconds = try scheduling.timeLimit?.inSeconds ?? Limit.seconds("none")
            }
            guard try await options.controlJobs(request, "updated", in: context) != .failure else {
                throw CommandFailure(.failure, "\(old.name) stays as it was")
            }
        }
        guard new.resources != old.resources else { return }
        var request = WireJobResizeRequest.with { $0.job.nameOrID = id }
        if new.resources.cpuLimit != old.resources.cpuLimit {
            request.cpuLimitVcpus = new.resources.cpuLimit?.rawValue ?? -1
        }
        if new.resources.memory != old.resources.memory { request.memoryBytes = new.resources.memory?.rawValue ?? 0 }
        let reply = try await options.withConnection(in: context) { [request] in
            try await $0.call(.jobResize, request)
        }
        try options.print(reply, in: context) { _ in ["\(old.name) was resized"] }
    }

    /// Cancels the job and submits the edited file.
    ///
    /// The job is cancelled only after the leader has checked the new job and all its files are uploaded.
    private func replace(
        _ job: WireJobSummary,
        _ old: JobSpecification,
        with new: JobSpecification?,
        as document: WireDocument,
        by user: String?,
        in context: CommandContext
    ) async throws {
        guard job.user == user else {
            throw CommandFailure(
                .forbidden,
                "this change requires a new job, which only \(job.user) can submit under that name"
            )
        }
        // These are the placeholders for values that an agent cannot decrypt, or that the archive did not keep.
        if let placeholder = new?.environment.first(where: { ["(sealed)", "(not kept)"].contains($0.value) }) {
            throw CommandFailure(
                .failure,
                "the value of \(placeholder.name) is not available; fill it in, and submit the file"
            )
        }
        if let placeholder = new?.sensitiveFields.first(where: ["(sealed)", "(not kept)"].contains) {
            throw CommandFailure(
                .failure,
                "a text or URL is not known here; replace '\(placeholder)', and submit the file"
            )
        }
        guard job.hasEnded || new?.name ?? old.name == old.name else {
            throw CommandFailure(.failure, "a job cannot be renamed; submit the file to create a new job")
        }
        let previous = Self.uploads(of: old)
        let newUploads = new.map(Self.uploads) ?? []
        if let renamedUpload = newUploads.first(where: { upload in
            !previous.contains { $0 == upload } && previous.contains { $0.digest == upload.digest }
        }) {
            throw CommandFailure(
                .failure,
                "\(renamedUpload.path) still has the `sha256` of the previous file; remove that key"
            )
        }
        let file = DocumentArgument.singleFile(document.name)
        let outcome = "the job stays as it is"
        let plan = try await file.send(
            document,
            outcome: outcome,
            accepting: [],
            attaching: .content,
            options: options,
            in: context
        ) { document in
            try await options.withConnection(in: context) {
                try await $0.call(.jobPlan, .with { $0.document = document })
            }
        }
        guard plan.admission.verdict != .infeasible else {
            let hint =
                old.objective == nil || job.hasEnded ? "" : " (the old job still holds its capacity; cancel it first)"
            throw CommandFailure(.refused, "\(withoutFinalPeriod(plan.admission.reason))\(hint); \(outcome)")
        }
        if !job.hasEnded { try await cancel(job, in: context) }
        let reply = try await SubmitOptions(options: options).submit(
            document,
            as: file,
            outcome: "it was not submitted",
            in: context
        )
        try options.print(reply, in: context) { [$0.submissionText(reply)] }
    }

    private func cancel(_ job: WireJobSummary, in context: CommandContext) async throws {
        let graph = try await options.withConnection(in: context) {
            try await $0.call(.jobGraph, .with { $0.job.nameOrID = job.id })
        }
        let jobIndex = graph.jobs.firstIndex { $0.id == job.id }
        let dependents = graph.jobs.filter { $0.after.contains { Int($0.from) == jobIndex } }.map(\.name)
        guard dependents.isEmpty else {
            throw CommandFailure(
                .failure,
                "this change requires a new job, and \(abbreviatedList(dependents)) wait for the old one; cancel them first"
            )
        }
        let consequence =
            job.counts.nextTurnUnixSeconds > 0
            ? "a run that has not ended is cancelled"
            : job.startedUnixSeconds > 0 ? "its progress is lost" : "it loses its place in the queue"
        if !yes {
            try context.confirm(
                "Cancel \(job.name) and resubmit it (\(consequence))?",
                effect: "this change requires a new job (\(consequence))",
                else: "nothing was changed"
            )
        }
        _ = try await options.withConnection(in: context) {
            try await $0.call(.jobCancel, .with { $0.job.nameOrID = job.id })
        }
        _ = try await JobFollower(options: options).wait(for: job.id, in: context) { $0.hasEnded }
    }
}
