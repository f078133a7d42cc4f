import ControlAPI
import ControlMessages
import LinuxSystem
import Methods
import SwiftProtobuf

// Machines that come and go, as an administrator sees them.
extension AgentCluster {
    /// Gives an issuer and files of providers, by their names; returns the settings of the agent that is to have them.
    static func scaling(
        _ run: ScenarioRun,
        authority folder: String,
        providers: [String: String]
    ) async throws -> [String] {
        let made = try await run.godwit("ca intermediate --folder \(folder) --out \(run.folder)/issuer")
        try expect(made.status == 0, "no issuer was made: \(made.text)")
        try FileSystem.createFolder(run.folder + "/providers")
        for (name, text) in providers { try FileSystem.replace("\(run.folder)/providers/\(name).yaml", with: text) }
        return ["identity.issuer=\(run.folder)/issuer", "machines.providers=\(run.folder)/providers"]
    }

    /// Waits until the powers of a class's machines, in the order of their names, are these.
    func expectMachines(_ powers: [String], of name: String, asking agent: AgentProcess) async throws {
        try await run.eventually("\(powers) in class \(name)", within: .seconds(120), every: .milliseconds(200)) {
            let reply = try await agent.administer { try await $0.call(.scaleShow, .with { $0.plan = true }) }
            let found = reply.machines.filter { $0.className == name }.map(\.power)
            guard found == powers else { throw NotYet("they are \(found); \(reply.plan + reply.problems)") }
        }
    }

    /// Waits until a command prints some words; returns all that it printed.
    @discardableResult
    func expectWords(_ words: String, from line: String, asking agent: AgentProcess) async throws -> String {
        try await run.eventually("'\(words)' from `godwit \(line)`", within: .seconds(120), every: .milliseconds(400)) {
            let text = try await godwit(line, asking: agent).text
            guard text.contains(words) else { throw NotYet(text) }
            return text
        }
    }
}
