import ClusterState
import ControlMessages
import FoundationEssentials
import JobModel
import Storage
import SwiftProtobuf
import Transport

/// The filters and the order of a search of jobs.
struct JobQuery {
    let order: JobOrder
    let after: JobOrder.Key?
    let states: Set<JobState>
    /// Whether the waiting jobs are wanted in the order of the queue.
    let usesQueueOrder: Bool
    private let request: WireJobSearchRequest
    private let name: String
    private let parent: JobID?
    private let parentIsArray: Bool
    private let visibility: Visibility

    init(_ request: WireJobSearchRequest, parent: JobRecord?, visibility: Visibility) throws {
        usesQueueOrder = request.sort == "position"
        let sort = usesQueueOrder ? "submitted" : request.sort.isEmpty ? "-submitted" : request.sort
        guard let field = JobOrder.Field(rawValue: String(sort.trimmingPrefix("-"))) else {
            let known = JobOrder.Field.allCases.map(\.rawValue).joined(separator: ", ")
            throw RPCFailure(.invalid, "jobs cannot be sorted by '\(sort)'; use \(known) or position")
        }
        order = JobOrder(field, isDescending: sort.hasPrefix("-"))
        guard !usesQueueOrder || request.pageToken.isEmpty else {
            throw RPCFailure(.invalid, "the queue has only one page; narrow it with filters, or sort by submitted")
        }
        after = try JobOrder.Key(token: request.pageToken)
        states = request.states.isEmpty ? Set(JobState.allCases) : try JobState.named(request.states)
        self.request = request
        self.visibility = visibility
        name = request.name.lowercased()
        self.parent = parent?.id
        parentIsArray = parent?.role.indexesChildren == true
    }

    /// The keys of the first matching jobs in the state.
    func firstKeys(in state: ClusterState, limit: Int) -> [JobOrder.Key] {
        var topKeys = TopK(limit, by: order.precedes)
        // Groups are stored in submission order, so a search in that order can stop at the end of the page.
        let isSorted = order.field == .submitted
        // Parent jobs are stored in the waiting group, even those that are shown as running.
        let waiting: [JobGroup] = states.contains(.queued) ? [.waiting] : [.startedParents, .services, .functions]
        let liveGroups = parent.map { [JobGroup.children(of: $0)] } ?? [.active] + waiting
        for group in liveGroups + (states.contains(where: \.isFinal) ? [.ended] : []) {
            var remainingCount = limit
            state.visit(group, beyond: isSorted ? after?.sortKey : nil, newestFirst: order.isDescending) { job in
                guard matches(job), group != .startedParents || !job.role.isAlwaysActive else {
                    return true
                }
                let key = order.key(name: job.specification.name, sortKey: job.sortKey, ended: job.ended)
                if let after, !order.precedes(after, key) { return true }
                topKeys.add(key)
                remainingCount -= 1
                return remainingCount > 0 || !isSorted
            }
        }
        return topKeys.elements
    }

    /// The matching jobs that wait to start, oldest first; a job array is listed once instead of each of its tasks.
    func waitingJobs(in state: ClusterState) -> [JobID] {
        var found: [JobID] = []
        for group in [JobGroup.interrupted, .waiting] {
            state.visit(group) { job in
                if job.role.hasQueueEntry, matches(job) { found.append(job.id) }
                return true
            }
        }
        return found
    }

    private func matches(_ job: JobRecord) -> Bool {
        matches(user: job.submitter, account: job.specification.scheduling.account)
            && (job.parent == parent || usesQueueOrder && parent == nil)
            && (request.node.isEmpty || job.node?.rawValue == request.node
                || job.flow?.memberNodes?.contains(NodeID(rawValue: request.node)) == true)
            && (name.isEmpty || containsName(job.specification.name))
            && (request.states.isEmpty || states.contains(job.displayState)) && job.role.isListed
    }

    /// Applies the remaining filters to an archived job, which the archive has already matched by state and name.
    func matches(_ job: WireJobSummary) -> Bool {
        matches(user: UserID(rawValue: job.user), account: job.account.isEmpty ? nil : AccountID(rawValue: job.account))
            && job.parentID == parent?.rawValue ?? ""
            && (request.node.isEmpty || job.node == request.node || job.memberNodes.contains(request.node))
            // Hide the version records of a service. Only they have both a parent and counts.
            && !(job.kind == "service" && job.hasCounts && parent != nil)
    }

    private func matches(user: UserID, account: AccountID?) -> Bool {
        (request.user.isEmpty || user.rawValue == request.user)
            && (request.account.isEmpty || account?.rawValue ?? user.rawValue == request.account)
            && visibility.includes(owner: user, account: account)
    }

    /// Whether `text` contains the searched name.
    ///
    /// It compares bytes, which is many times faster than comparing characters.
    private func containsName(_ text: String) -> Bool {
        let haystack = text.utf8.span
        let needle = name.utf8.span
        return stride(from: 0, through: haystack.count - needle.count, by: 1).contains { start in
            needle.indices.allSatisfy { offset in
                let byte = haystack[start + offset]
                return (byte >= UInt8(ascii: "A") && byte <= UInt8(ascii: "Z") ? byte | 0x20 : byte) == needle[offset]
            }
        }
    }

    /// An archive search that finds every matching job, with a few false positives.
    func archiveSearch() throws -> ArchiveSearch {
        var search = ArchiveSearch(order: order)
        search.after = after
        search.states = states
        search.name = name
        search.array = parentIsArray ? parent : nil
        search.omitsChildren = parent == nil
        if let parent { search.fragments.append([try ArchiveSearch.fragment(\.parentID, parent.rawValue)]) }
        if !request.user.isEmpty { search.fragments.append([try ArchiveSearch.fragment(\.user, request.user)]) }
        if !request.node.isEmpty {
            let memberFragment: Data = try WireJobSummary.with { $0.memberNodes = [request.node] }.serializedBytes()
            search.fragments.append([try ArchiveSearch.fragment(\.node, request.node), memberFragment])
        }
        if !request.account.isEmpty { search.fragments.append(try ArchiveSearch.fragments(account: request.account)) }
        try search.narrow(to: visibility)
        return search
    }
}

extension ArchiveSearch {
    /// Filters out nearly all jobs that the viewer may not see.
    ///
    /// The caller must still check each result.
    mutating func narrow(to viewer: Visibility) throws {
        guard viewer.isRestricted, let user = viewer.user else { return }
        fragments.append(
            try ([user.rawValue] + viewer.sharedAccounts.map(\.rawValue)).flatMap(Self.fragments(account:))
        )
    }

    /// The encoding of one field, which is a substring of every encoded summary that has this value.
    static func fragment(_ path: WritableKeyPath<WireJobSummary, String>, _ value: String) throws -> Data {
        try WireJobSummary.with { $0[keyPath: path] = value }.serializedBytes()
    }

    fileprivate static func fragments(account name: String) throws -> [Data] {
        try [fragment(\.account, name), fragment(\.user, name)]
    }
}

extension JobOrder.Key {
    /// The page token; any agent can read it, so paging continues across a change of leader.
    var token: String { "\(sortKey.time.rawValue):\(sortKey.id)\(name.isEmpty ? "" : ":\(name)")" }

    /// Parses a page token; nil if it is empty.
    init?(token: String) throws {
        guard !token.isEmpty else { return nil }
        let parts = token.split(separator: ":", maxSplits: 2)
        guard parts.count >= 2, let time = Int64(parts[0]) else {
            throw RPCFailure(.invalid, "the page token is not valid; start without one")
        }
        let sortKey = JobSortKey(time: Timestamp(rawValue: time), id: JobID(rawValue: String(parts[1])))
        self.init(name: parts.dropFirst(2).joined(), sortKey: sortKey)
    }
}

extension JobState {
    /// The states that a request names.
    static func named(_ names: [String]) throws -> Set<Self> {
        Set(
            try names.map { name in
                if let state = Self(rawValue: name) { return state }
                let known = allCases.map(\.rawValue).joined(separator: ", ")
                throw RPCFailure(.invalid, "there is no state '\(name)'; the states are \(known)")
            }
        )
    }
}
