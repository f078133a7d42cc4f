import JobClient
import ArgumentParser
import JobModel
import ControlMessages
import FoundationEssentials
import LinuxSystem
import Methods
import SwiftProtobuf

/// The filters of a job list that the client applies, because the agent does not support them.
struct JobFilter: ParsableArguments {
    @Option(
        help: ArgumentHelp("Only jobs with this label; may be repeated.", valueName: "key=text"),
        transform: parseLabel
    )
    var label: [Label] = []

    @Option(help: ArgumentHelp("Only jobs of this user.", valueName: "name"))
    var user: String?

    /// Whether no filter is set.
    var isEmpty: Bool { label.isEmpty && user == nil }

    func validate() throws {
        if user == "" { throw ValidationError("--user is empty") }
        if label.byKey.count < label.count { throw ValidationError("each --label key may be given only once") }
    }

    /// Fetches one page, and drops jobs that do not match or were submitted before `since`.
    func page(
        _ request: WireJobListRequest,
        since: Double? = nil,
        on connection: any AgentConnection
    ) async throws -> WireJobListReply {
        var page = try await connection.call(.jobList, request)
        if let user { page.jobs.removeAll { $0.user != user } }
        if let since { page.jobs.removeAll { $0.submittedUnixSeconds < since } }
        guard !label.isEmpty else { return page }
        // List replies contain no labels, so each job is fetched separately.
        page.jobs = try await page.jobs.concurrentMap { try await hasLabels($0.id, on: connection) ? $0 : nil }
            .compactMap { $0 }
        return page
    }

    private func hasLabels(_ id: String, on connection: any AgentConnection) async throws -> Bool {
        struct Specification: Decodable { var labels: [String: String]? }
        do {
            let json = try await connection.call(.jobShow, .with { $0.job.nameOrID = id }).specificationJson
            let labels = (try? JSONDecoder().decode(Specification.self, from: Data(json.utf8)))?.labels
            return label.allSatisfy { labels?[$0.key] == $0.value }
        } catch let failure as CommandFailure where failure.status == .notFound {
            // The job's record was deleted after it was listed.
            return false
        }
    }
}
