/// A scenario whose checks are a module in `integration/scenarios/python/web` that drives Chromium.
protocol BrowserScenario: PythonScenario {}

extension BrowserScenario {
    static var folder: String { "web" }
    static var python: [String] { ["integration/scenarios/python/web/tools", "python"] }
    static var settings: [String] { [AgentCluster.votesSoon, "limits.schedulesJobs=true"] }
}

/// A person works with the page, while things go wrong.
struct WebPage: BrowserScenario {
    static let name = "WebPage"
    static let promise =
        "the page submits, watches, migrates and cancels, outlasts the leader, works in three tabs, shows markup as "
        + "text, and ends with its token"
    static let module = "page_use"
    static let nodes = ["north1", "north2", "north3"]
}

/// More tabs than the browser has connections.
struct WebTabs: BrowserScenario {
    static let name = "WebTabs"
    static let promise = "the page works in ten tabs"
    static let module = "page_tabs"
    static let nodes = ["north3"]
    static let isLong = true
}

/// Every view of the page, on a busy cluster of two sites.
struct WebViews: BrowserScenario {
    static let name = "WebViews"
    static let promise = "every view of the page works and is accessible in light and dark, and on a phone"
    static let module = "page_views"
    static let nodes = ["north1", "north2", "north3", "south1", "south3"]
    static let isLong = true
}

/// Every view of the page, in each role.
struct WebRoles: BrowserScenario {
    static let name = "WebRoles"
    static let promise = "each role has its own start and menu in the page, and none of its views is refused"
    static let module = "page_roles"
    static let nodes = WebViews.nodes
    static let isLong = true
}

/// What a user does in the page besides watching jobs.
struct WebWork: BrowserScenario {
    static let name = "WebWork"
    static let promise = "the page starts at a user's own work, and has files, a terminal, stacks and the manual"
    static let module = "page_work"
    static let nodes = ["north3"]
    static let isLong = true
}

/// The rest of what the page can do.
struct WebButtons: BrowserScenario {
    static let name = "WebButtons"
    static let promise = "the page's catalogue gives results, and its buttons work, also with the keyboard"
    static let module = "page_buttons"
    static let nodes = ["north1", "south1", "south3"]
    static let isLong = true
}

/// A person who has only a browser is invited to use a tool.
struct WebInvitation: BrowserScenario {
    static let name = "WebInvitation"
    static let promise =
        "an invitation signs a caller in for good, who sees only tools and their own runs, and why a run has failed"
    static let module = "page_invited"
    static let nodes = ["north3"]
}

/// Programs use the HTTP API.
struct WebRequests: PythonScenario {
    static let name = "WebRequests"
    static let promise =
        "the HTTP API does what the manual shows, gives strangers nothing, and outlasts the loss of its agent"
    static let folder = "web"
    static let module = "api_use"
    static let nodes = WebPage.nodes
    static let settings = WebPage.settings
}

/// The OpenAPI document is held against the server.
struct WebSchema: BrowserScenario {
    static let name = "WebSchema"
    static let promise =
        "every reply fits the OpenAPI document, no input breaks the server, and slow clients are cut off"
    static let module = "api_schema"
    static let nodes = ["north3"]
    static let isLong = true
}
