import ControlMessages
import Synchronization
import Testing

@testable import godwit

/// Scripts that were written for earlier releases keep working.
struct FormerSpellingsTests {
    @Test(arguments: [
        ("access close unsigned-acts", "access enforce signed-requests"),
        ("access open paths", "access relax paths"),
        ("access accounts -o json set bob 1000:1000", "access unix-users set bob 1000:1000 -o json"),
        ("-o json site rule add --from guest:ada --to guests", "site firewall add --from vpn:ada --to vpn -o json"),
        ("site guest remove ada", "site vpn remove ada"),
        ("job update a --longest-run 1h", "job update a --time-limit 1h"),
        ("account set lab --longest-run=1h", "account set lab --time-limit 1h"),
        ("queue set short --longest-run none", "queue set short --time-limit none"),
        ("-o json cluster unknown delete logs -y", "cluster unknown remove logs -y -o json"),
        ("function result f[1] --to /absent", "function fetch f[1] /absent"),
        ("job migrate a --no-wait", "job migrate a -d"), ("secret list --all", "secret list --all-users"),
        ("scale explain --last=3", "scale explain -n 3"), ("output discard a", "output remove a"),
    ])
    func bothSpellingsSendTheSameRequest(former: String, current: String) async {
        var sent: [[String]] = []
        for line in [former, current] {
            let agent = ScriptedAgent()
            let run = await execute(line.split(separator: " ").map(String.init), agent: agent)
            #expect(run.status != .usage, "\(line): \(run.diagnostics)")
            sent.append(agent.state.withLock { $0.requests.map { String(reflecting: $0) } })
        }
        #expect(!sent[0].isEmpty && sent[0] == sent[1])
    }

    @Test(arguments: [
        ("ca delegate --out d", "ca intermediate --out d"),
        ("ca issue --user a --right admin", "ca issue --user a --role admin"),
        ("ca revocations --disbelieve n1", "ca revocations --distrust n1"),
        ("site guest add ada --names", "site vpn add ada --dns"), ("help site rule", "help site firewall"),
        ("run debian ls --right", "run debian ls --right"),
        ("job update -- --longest-run", "job update -- --longest-run"),
    ])
    func onlyWordsOfTheCommandItselfAreReplaced(former: String, current: String) {
        let words = FormerSpellings.replaced(in: former.split(separator: " ").map(String.init))
        #expect(words.joined(separator: " ") == current)
    }

    @Test func requestsKeepTheNamesThatEarlierAgentsKnow() async {
        let agent = ScriptedAgent()
        _ = await execute("access", "enforce", "signed-requests", agent: agent)
        _ = await execute("site", "firewall", "add", "--from", "vpn:ada", "--to", "vpn", agent: agent)
        #expect(agent.requests(WireAccessGatesRequest.self).map(\.gates) == [["unsigned-acts"]])
        #expect(agent.requests(WireSiteRule.self).map { [$0.from, $0.to] } == [["guest:ada", "guests"]])
    }
}
