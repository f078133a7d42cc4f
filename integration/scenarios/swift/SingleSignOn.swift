/// A scenario whose checks are a module in `python/login`, which starts a real OpenID Connect provider.
protocol LoginScenario: PythonScenario {}

extension LoginScenario {
    static var folder: String { "login" }
    static var nodes: [String] { ["north1", "north2", "north3"] }
    static var settings: [String] { [AgentCluster.votesSoon] }
}

/// People log in with the command line, and leave.
struct SingleSignOn: LoginScenario {
    static let name = "SingleSignOn"
    static let promise =
        "members of mapped groups log in by both flows, also after a new signing key or leader; who is disabled or "
        + "has left loses tokens and schedules"
    static let module = "command_line"
}

/// People log in with the page.
struct SingleSignOnPage: LoginScenario {
    static let name = "SingleSignOnPage"
    static let promise = "the page has the same login, and tokens never have more than their owner"
    static let module = "in_browser"
    static let python = WebPage.python
    static let isLong = true
}

/// The figure of logins on the page of performance.
struct LoginBenchmark: LoginScenario {
    static let name = "LoginBenchmark"
    static let promise = "none; it measures the time from the provider's answer to the first command when it is named"
    static let module = "login_time"
    static let needsWholeMachine = true
    static let isBenchmark = true
}
