import Testing

@testable import godwit

/// `godwit access`.
struct AccessCommandsTests {
    @Test func `An incomplete command sends no request`() async {
        let agent = ScriptedAgent()
        let runs = await [
            execute("access", "relax", agent: agent), execute("access", "enforce", "doors", agent: agent),
            execute("access", "voters", agent: agent), execute("access", "voters", "n1", "--any", agent: agent),
            execute("access", "unix-users", "set", "bob", "1000", agent: agent),
            execute("access", "paths", "add", "/data", "--user", "", agent: agent),
        ]
        for run in runs { #expect(run.status == .usage) }
    }
}
