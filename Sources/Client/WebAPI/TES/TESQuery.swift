import ControlMessages
import NIOHTTP1

/// The query parameters of a GA4GH Task Execution Service (TES) request: level of detail, filters and pagination.
struct TESQuery {
    private(set) var view = TESJob.View.minimal
    private(set) var pageSize = 256
    private var pageToken = ""
    private var namePrefix = ""
    private var state: TESTask.State?
    private var tagKeys: [String] = []
    private var tagValues: [String] = []

    init(_ items: [(name: String, value: String)]) throws {
        for (name, value) in items where !value.isEmpty || name == "tag_value" {
            switch name {
            case "view": view = try Self.choice(value, of: name)
            case "state": state = try Self.choice(value, of: name) as TESTask.State
            case "name_prefix": namePrefix = value
            case "tag_key": tagKeys.append(value)
            case "tag_value": tagValues.append(value)
            case "page_token": pageToken = value
            case "page_size":
                guard let size = Int(value), (0..<2048).contains(size) else {
                    throw APIError(.badRequest, "the parameter page_size must be a number below 2048")
                }
                if size > 0 { pageSize = size }
            default:
                let known = "view, state, name_prefix, tag_key, tag_value, page_size and page_token"
                throw APIError(.badRequest, "unknown query parameter '\(name.prefix(64))'; TES has \(known)")
            }
        }
        guard tagValues.dropFirst(tagKeys.count).allSatisfy(\.isEmpty) else {
            throw APIError(.badRequest, "give a tag_key for each tag_value")
        }
        tagValues += tagKeys.map { _ in "" }
    }

    private static func choice<Value: RawRepresentable<String> & CaseIterable>(
        _ text: String,
        of name: String
    ) throws -> Value {
        if let value = Value(rawValue: text.uppercased()) { return value }
        throw APIError(
            .badRequest,
            "the parameter \(name) takes \(Value.allCases.map(\.rawValue).joined(separator: ", "))"
        )
    }

    /// A job search that returns a superset of the matching tasks, which ``matches(_:)`` then filters.
    var search: WireJobSearchRequest {
        var request = WireJobSearchRequest()
        request.name = TESConversion.jobNamePrefix(for: namePrefix)
        request.pageToken = pageToken
        switch state {
        case nil: break
        case .complete: request.states = ["completed", "failed"]
        case .executorError, .systemError: request.states = ["failed"]
        case .canceled: request.states = ["cancelled"]
        default:
            request.states = [
                "queued", "starting", "running", "checkpointing", "restoring", "migrating", "suspended", "stopping",
            ]
        }
        return request
    }

    func matches(_ job: TESJob) -> Bool {
        let tags = (job.submittedTask.tags ?? [:]).mapValues { $0 ?? "" }
        return (job.submittedTask.name ?? "").hasPrefix(namePrefix) && (state == nil || state == job.state)
            && zip(tagKeys, tagValues).allSatisfy { key, value in value.isEmpty ? tags[key] != nil : tags[key] == value
            }
    }
}
