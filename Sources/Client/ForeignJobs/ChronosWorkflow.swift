import JobFile
package import JobModel

/// Converts Chronos jobs linked by `parents` into one workflow, which has the schedule of the root jobs.
struct ChronosWorkflow {
    let draft: Draft

    /// The elements of a list, or nil unless all of them are Chronos jobs.
    static func jobs(in root: DocumentNode) -> [DocumentNode]? {
        guard case .sequence(let jobs) = root.content, !jobs.isEmpty, jobs.allSatisfy(isJob) else { return nil }
        return jobs
    }

    fileprivate static func isJob(_ node: DocumentNode) -> Bool {
        node["name"]?.scalar != nil && node["image"] == nil && (node["schedule"] ?? node["parents"]) != nil
    }

    /// Converts the jobs, and stores the resulting document in `draft.workflow`.
    ///
    /// Without `needsSchedule`, no job has one, and the workflow runs once.
    func read(_ nodes: [DocumentNode], needsSchedule: Bool = true) throws(DocumentProblems) {
        let names = Set(nodes.compactMap { $0["name"]?.scalar })
        var jobs = [DocumentNode]()
        var schedule = DocumentNode?.none
        for node in nodes {
            let jobDraft = Draft(draft.submitter)
            let root = Field(node, draft: jobDraft)
            let parents = root["parents"]?.texts ?? []
            root["parents"]?.markHandled()
            MesosJob(draft: jobDraft).readChronos(root)
            let job = try jobDraft.finish()
            for remark in jobDraft.remarks {
                let subject = remark.subject.isEmpty ? jobDraft.name : "\(jobDraft.name): \(remark.subject)"
                draft.remark(remark.line, subject, remark.difference, remark.reason)
            }
            draft.needsSecretNames = draft.needsSecretNames || jobDraft.needsSecretNames
            if let missing = parents.first(where: { !names.contains($0) }) {
                draft.refuse(
                    node.position,
                    "parents",
                    "'\(missing)' is not among these jobs; submit its file with them"
                )
            }
            if !needsSchedule {
                if draft.name.isEmpty, parents.isEmpty { draft.name = jobDraft.name }
            } else if parents.isEmpty == (job["schedule"] == nil) {
                draft.refuse(node.position, "schedule", "a Chronos job has either a schedule or parents; give it one")
            } else if let first = schedule, let other = job["schedule"], !Self.isSame(first, other) {
                let message =
                    "'\(draft.name)' has a different schedule, but a workflow has only one; submit them separately"
                draft.refuse(node.position, "schedule", message)
            } else if schedule == nil, parents.isEmpty {
                schedule = job["schedule"]
                draft.name = jobDraft.name
            }
            let pairs = job.pairs.filter { $0.key.text != "schedule" }.map { ($0.text, $1) }
            let after = DocumentNode.list(parents.map { .text(label(from: $0)) }, at: node.position)
            jobs.append(.mapping(pairs + (parents.isEmpty ? [] : [("after", after)]), at: node.position))
        }
        if needsSchedule, schedule == nil, draft.problems.isEmpty {
            draft.refuse(
                .wholeFile,
                "",
                "none of these jobs has a schedule; include the scheduled job that starts them"
            )
        }
        guard draft.problems.isEmpty else { throw DocumentProblems(draft.problems) }
        draft.remark(0, "parents", nil, "the jobs are one workflow, and a run lasts until the last of them has ended")
        var keys: [(String, DocumentNode)] = [("workflow", .text(label(from: draft.name)))]
        if let schedule { keys.append(("schedule", schedule)) }
        let document = DocumentNode.mapping(keys + [("jobs", .list(jobs))])
        _ = try Workflow(document, folder: draft.submitter.fileFolder, now: .epoch)
        draft.workflow = document
    }

    private static func isSame(_ left: DocumentNode, _ right: DocumentNode) -> Bool {
        left.pairs.elementsEqual(right.pairs) { $0.key.text == $1.key.text && $0.value.scalar == $1.value.scalar }
    }
}

extension ForeignJob {
    /// Groups the Chronos jobs that are linked by `parents`, and returns the document indices of each group.
    package static func chronosWorkflows(among documents: [DocumentNode?]) -> [[Int]] {
        let jobs = documents.enumerated().compactMap { position, node in
            node.flatMap { ChronosWorkflow.isJob($0) ? (position: position, node: $0) : nil }
        }
        let positions = Dictionary(jobs.map { ($0.node["name"]?.scalar, $0.position) }) { first, _ in first }
        // Union-find: each group is represented by its first position.
        var unionFindParents = Array(documents.indices)
        func groupRoot(of position: Int) -> Int {
            var found = position
            while unionFindParents[found] != found { found = unionFindParents[found] }
            unionFindParents[position] = found
            return found
        }
        for job in jobs {
            guard case .sequence(let parents) = job.node["parents"]?.content else { continue }
            for parent in parents.compactMap({ positions[$0.scalar] }) {
                let jobGroup = groupRoot(of: job.position)
                let parentGroup = groupRoot(of: parent)
                unionFindParents[max(jobGroup, parentGroup)] = min(jobGroup, parentGroup)
            }
        }
        return Dictionary(grouping: jobs.map(\.position), by: groupRoot).values.filter { $0.count > 1 }.sorted {
            $0[0] < $1[0]
        }
    }
}
