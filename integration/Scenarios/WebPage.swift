/// A scenario whose checks are a module in `integration/web` that drives Chromium.
protocol BrowserScenario: ServiceScenario {}

extension BrowserScenario {
    static var folder: String { "web" }
    static var python: [String] { ["integration/web/tools", "python"] }
    static var settings: [String] { [AgentCluster.votesSoon, "limits.schedulesJobs=true"] }
}

/// A person works with the page, while things go wrong.
struct WebPage: BrowserScenario {
    static let name = "WebPage"
    static let promise =
        "the page submits, watches, migrates and cancels, outlasts the leader, works in ten tabs, shows markup as "
        + "text, and ends with its token"
    static let module = "page_use"
    static let nodes = ["north1", "north2", "north3"]
}

/// Every view of the page, on a busy cluster of two sites.
struct WebViews: BrowserScenario {
    static let name = "WebViews"
    static let promise = "every view of the page works and is accessible in light and dark, and on a phone"
    static let module = "page_views"
    static let nodes = ["north1", "north2", "north3", "south1", "south3"]
    static let isLong = true
}
