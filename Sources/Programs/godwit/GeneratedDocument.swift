import ControlMessages
import FoundationEssentials
import JobClient
import Reports
import SwiftProtobuf

// What the commands share that make a job document from their options.
extension WireDocument {
    /// A JSON document whose relative paths start in the working directory.
    static func generated(_ name: String, from value: some Encodable) throws -> WireDocument {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        var document = WireDocument()
        document.name = name
        document.content = try encoder.encode(value)
        document.workingDirectory = try File.workingDirectory()
        return document
    }
}

extension CommandContext {
    /// Reads `NAME=text`, and `NAME` for a variable of this process; a later one wins.
    func variables(_ assignments: [String]) -> [String: String] {
        var values: [String: String] = [:]
        for text in assignments {
            let key = String(text.prefix { $0 != "=" })
            values[key] = key == text ? environment(key) : String(text.dropFirst(key.count + 1))
        }
        return values
    }
}

/// Converts `[VARIABLE=]NAME` to the entries of `secrets`; nil if there is none.
func secretEntries(_ texts: [String]) -> [[String: String]]? {
    guard !texts.isEmpty else { return nil }
    return texts.map { text in
        let name = String(text.prefix { $0 != "=" })
        return name == text ? ["name": name] : ["env": name, "name": String(text.dropFirst(name.count + 1))]
    }
}

extension CommandFailure {
    /// Converts JobClient's errors, without an excerpt of the document, which the user never saw.
    static func ofGeneratedDocument<Value>(
        options: ClusterOptions,
        in context: CommandContext,
        _ body: () async throws -> Value
    ) async throws -> Value {
        do { return try await body() } catch {
            let rendered = rendering(error, outcome: "", options: options.outputOptions, in: context)
            guard let failure = rendered as? CommandFailure, !failure.problems.isEmpty else { throw rendered }
            throw CommandFailure(
                .usage,
                failure.problems.map { "\($0.path): \(withoutFinalPeriod($0.message))" }.joined(separator: "; ")
            )
        }
    }
}
