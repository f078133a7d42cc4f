import Reports
import JobClient
import ArgumentParser
import JobModel
import ControlMessages
import Methods
import SwiftProtobuf

/// Reads `key=text`.
func parseLabel(_ text: String) throws -> Label {
    guard let sign = text.firstIndex(of: "="), sign != text.startIndex else {
        throw ArgumentProblem(description: "write a label as key=text, for example disk=ssd")
    }
    return Label(key: String(text[..<sign]), value: String(text[sign...].dropFirst()))
}

/// Reads `SITE[,preference=N][,cpus=N][,gpus=N]`.
func parseSiteAgreement(_ text: String) throws -> WireSiteAgreement {
    let form = ArgumentProblem(
        description: "write a site with any of preference, cpus and gpus, for example cloud,preference=-10,cpus=64; "
            + "repeat --site for each site"
    )
    let parts = text.split(separator: ",", omittingEmptySubsequences: false).map(String.init)
    var agreement = WireSiteAgreement()
    agreement.site = parts[0]
    var seen = Set<String>()
    for part in parts.dropFirst() {
        guard let term = try? parseLabel(part), seen.insert(term.key).inserted else { throw form }
        switch term.key {
        case "cpus": agreement.vcpus = try Limit.number(term.value)
        case "gpus": agreement.gpus = try Limit.number(term.value)
        case "preference":
            guard let preference = Int32(term.value), (-100...100).contains(preference) else {
                throw ArgumentProblem(description: "write the preference as a whole number from -100 to 100")
            }
            agreement.preference = preference
        default: throw form
        }
    }
    guard isDNSLabel(agreement.site) else { throw form }
    return agreement
}

/// Parses limits into their wire form, in which `none` is -1.
enum Limit {
    static func seconds(_ text: String) throws -> Double { text == "none" ? -1 : try parseDuration(text).inSeconds }

    static func bytes(_ text: String) throws -> Double { text == "none" ? -1 : try Double(parseMemory(text).rawValue) }

    static func number(_ text: String) throws -> Double {
        if let number = Double(text), (0...1e9).contains(number) { return number }
        guard text == "none" else { throw ArgumentProblem(description: "write a number that is 0 or greater, or none") }
        return -1
    }

    static func count(_ text: String) throws -> Double {
        let count = try number(text)
        guard count == count.rounded() else { throw ArgumentProblem(description: "write a whole number, or none") }
        return count
    }
}

extension ClusterOptions {
    /// Sends one request to an agent and prints the reply.
    ///
    /// `ignored` returns an option that the reply shows to be unknown to the agent, which then skipped it silently.
    func callAndPrint<Request, Reply>(
        _ method: Method<Request, Reply>,
        _ request: Request,
        in context: CommandContext,
        warnings: KeyPath<Reply, [String]>? = nil,
        ignored: ((Reply) -> String?)? = nil,
        table: (Presentation, Reply) -> [String]
    ) async throws -> ExitStatus {
        let reply = try await withConnection(in: context) { try await $0.call(method, request) }
        if let option = ignored?(reply) {
            throw CommandFailure(.failure, "the cluster applied everything except \(option); upgrade all agents first")
        }
        try print(reply, in: context) { table($0, reply) }
        if let warnings { reply[keyPath: warnings].forEach(context.warn) }
        return .success
    }
}
