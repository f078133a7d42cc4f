import FoundationEssentials
import NIOHTTP1

/// A task of the GA4GH Task Execution Service API 1.1.
///
/// Godwit adds no fields of its own, because the py-tes client fails on unknown fields.
struct TESTask: Codable, Equatable, Sendable {
    /// Godwit never reports `PAUSED`, `CANCELING` or `PREEMPTED`: clients fail on them, or stop waiting.
    enum State: String, Codable, CaseIterable {
        case unknown = "UNKNOWN"
        case queued = "QUEUED"
        case initializing = "INITIALIZING"
        case running = "RUNNING"
        case paused = "PAUSED"
        case complete = "COMPLETE"
        case executorError = "EXECUTOR_ERROR"
        case systemError = "SYSTEM_ERROR"
        case canceling = "CANCELING"
        case canceled = "CANCELED"
        case preempted = "PREEMPTED"
    }

    enum FileType: String, Codable {
        case file = "FILE"
        case directory = "DIRECTORY"
    }

    struct Input: Codable, Equatable {
        var name: String?
        var description: String?
        var url: String?
        var path: String
        var type: FileType?
        var content: String?
        var streamable: Bool?

        /// Whether the file comes from `content`.
        ///
        /// If `content` is empty and a URL is given, the URL is used.
        var isInline: Bool { content.map { !$0.isEmpty || (url ?? "").isEmpty } ?? false }
    }

    struct Output: Codable, Equatable {
        var name: String?
        var description: String?
        var url: String
        var path: String
        var pathPrefix: String?
        var type: FileType?
    }

    struct Resources: Codable, Equatable {
        var cpuCores: Int?
        var ramGb: Double?
        var diskGb: Double?
        var preemptible: Bool?
        var zones: [String]?
        var backendParameters: [String: String?]?
        var backendParametersStrict: Bool?
    }

    struct Executor: Codable, Equatable {
        var image: String
        var command: [String]
        var workdir: String?
        var stdin: String?
        var stdout: String?
        var stderr: String?
        var env: [String: String]?
        var ignoreError: Bool?
    }

    struct Log: Codable, Equatable {
        var logs: [ExecutorLog] = []
        var outputs: [OutputLog] = []
        var metadata: [String: String]?
        var startTime: String?
        var endTime: String?
        var systemLogs: [String]?
    }

    struct ExecutorLog: Codable, Equatable {
        var startTime: String?
        var endTime: String?
        var exitCode: Int
        var stdout: String?
        var stderr: String?
    }

    struct OutputLog: Codable, Equatable {
        var url: String
        var path: String
        var sizeBytes: String
    }

    var id: String?
    var state: State?
    var name: String?
    var description: String?
    var inputs: [Input]?
    var outputs: [Output]?
    var resources: Resources?
    var executors: [Executor]?
    var volumes: [String]?
    /// The values are optional because the Cromwell workflow engine sends null for some tags.
    var tags: [String: String?]?
    var logs: [Log]?
    var creationTime: String?
}

extension TESTask {
    /// Decodes a task.
    ///
    /// Errors name the field but never quote its value, which may be private.
    init(json: [UInt8]) throws {
        let decoder = JSONDecoder()
        decoder.keyDecodingStrategy = .convertFromSnakeCase
        let bytes = json.dropFirst(json.starts(with: "\u{FEFF}".utf8) ? 3 : 0)
        do {
            self = try decoder.decode(Self.self, from: Data(bytes))
        } catch DecodingError.keyNotFound(let key, let context) {
            throw APIError(.badRequest, "\(Self.field(context.codingPath + [key])): this field is required; add it")
        } catch DecodingError.typeMismatch(_, let context), DecodingError.valueNotFound(_, let context),
            DecodingError.dataCorrupted(let context)
        {
            guard !context.codingPath.isEmpty else {
                throw APIError(
                    .badRequest,
                    "the body is not one JSON object; check its syntax, and that `cpu_cores` is a whole number"
                )
            }
            throw APIError(
                .badRequest,
                "\(Self.field(context.codingPath)): TES 1.1 does not allow this value; check its type"
            )
        }
    }

    private static func field(_ path: [any CodingKey]) -> String {
        var text = ""
        var isUserDefinedKey = false
        for key in path {
            let name = key.stringValue.prefix(64).map {
                $0.isUppercase && !isUserDefinedKey ? "_" + $0.lowercased() : String($0)
            }
            text += key.intValue.map { "[\($0)]" } ?? "." + name.joined()
            isUserDefinedKey = ["env", "tags", "backendParameters"].contains(key.stringValue)
        }
        return String(text.dropFirst())
    }

    var json: String {
        get throws {
            let encoder = JSONEncoder()
            encoder.keyEncodingStrategy = .convertToSnakeCase
            encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
            return String(decoding: try encoder.encode(self), as: UTF8.self)
        }
    }

    /// The task without the fields that TES 1.1 added, for clients of the legacy API path.
    var legacy: TESTask {
        var task = self
        for index in (inputs ?? []).indices { task.inputs?[index].streamable = nil }
        for index in (outputs ?? []).indices { task.outputs?[index].pathPrefix = nil }
        for index in (executors ?? []).indices { task.executors?[index].ignoreError = nil }
        task.resources?.backendParameters = nil
        task.resources?.backendParametersStrict = nil
        return task
    }
}
