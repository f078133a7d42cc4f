import HTTPClient
import FoundationEssentials
import Providers
import Testing

/// What a real Nova does too seldom to wait for.
struct OpenStackProviderTests {
    private typealias Step = ScriptedCloud.Step
    private let machine = ScriptedCloud.machine
    private var launch = LaunchParameters(
        className: "small",
        options: ["image": "i", "flavor": "small"],
        identity: ScriptedCloud.identity
    )
    private var variables = [
        "OS_AUTH_URL": "https://keystone.invalid", "OS_USERNAME": "u", "OS_PASSWORD": "hunter2", "OS_PROJECT_NAME": "p",
        "OS_REGION_NAME": "one",
    ]

    @discardableResult
    private func play(
        _ steps: [Step],
        sourceLocation: SourceLocation = #_sourceLocation,
        _ body: (OpenStackProvider) async throws -> Void
    ) async throws -> [HTTPRequest] {
        let cloud = ScriptedCloud([login()] + steps)
        var configuration = OpenStackProvider.Configuration(credentials: .environment(variables))
        configuration.timeouts = ScriptedCloud.timeouts
        try await body(OpenStackProvider(configuration, http: cloud))
        #expect(cloud.isPlayed, sourceLocation: sourceLocation)
        return cloud.requests
    }

    private func login(_ token: String = "gAAAAfirst") -> Step {
        let endpoints = [
            ("one", "public", "https"), ("two", "public", "https"), ("two", "internal", "https"),
            ("two", "admin", "http"),
        ]
        .map { #"{"region":"\#($0)","interface":"\#($1)","url":"\#($2)://\#($0).invalid/\#($1)/"}"# }
        let body = #"{"token":{"catalog":[{"type":"compute","endpoints":[\#(endpoints.joined(separator: ","))]}]}}"#
        return ScriptedCloud.step(
            "POST https://keystone.invalid/v3/auth/tokens",
            201,
            body,
            headers: ["x-subject-token": token]
        )
    }

    private func server(_ id: String, _ status: String, second: Int = 0, more: String = "") -> String {
        #"{"id":"\#(id)","name":"renamed","metadata":{"godwit:name":"small-1"},"status":"\#(status)",\#(more)"#
            + #""created":"2026-01-01T00:00:0\#(second)Z","tags":["godwit:home-1","godwit-token:\#(machine.token)"]}"#
    }

    private func listed(_ servers: String..., wanting: String = "/servers/detail?tags=", hasNext: Bool = false) -> Step
    {
        let links = hasNext ? #","servers_links":[{"rel":"next","href":"https://elsewhere.invalid"}]"# : ""
        return ScriptedCloud.step(wanting, 200, #"{"servers":[\#(servers.joined(separator: ","))]\#(links)}"#)
    }

    private let flavors = ScriptedCloud.step("/flavors", 200, #"{"flavors":[{"id":"7","name":"small"}]}"#)
    private let creation = #"/servers {"server":{"flavorRef":"7""#

    private func failed(_ wanted: String, _ status: Int, _ message: String = "no") -> Step {
        ScriptedCloud.step(wanted, status, #"{"fault":{"code":\#(status),"message":"\#(message)"}}"#)
    }

    @Test mutating func oneCallMakesAndMarksAServer() async throws {
        launch.options.merge(["network": "n", "securityGroups": "a, b", "keyName": "k", "availabilityZone": "z"]) { $1 }
        let steps = [
            listed(), flavors, ScriptedCloud.step(creation, 202, #"{"server":{"id":"a"}}"#), listed(), listed(),
            listed(), ScriptedCloud.step("DELETE https://one.invalid/public/servers/a", 204),
        ]
        let request = try await play(steps) { provider in
            // It is not listed yet, and still is neither made again nor left behind.
            for _ in 0..<2 { try await provider.start(machine, launch) }
            try await provider.destroy(machine)
        }[3]
        let data = Data(CloudInit.text(name: machine.name, launch).utf8).base64EncodedString()
        for part in [
            #""networks":[{"uuid":"n"}]"#, #""security_groups":[{"name":"a"},{"name":"b"}]"#, #""key_name":"k""#,
            #""availability_zone":"z""#, #""user_data":"\#(data)""#,
        ] { #expect(request.body?.contains(part) == true, "\(part)") }
        #expect(request.headers["OpenStack-API-Version"] == "compute 2.90")
    }

    @Test func aTokenIsKeptUntilItExpires() async throws {
        let steps = [
            listed(), failed("GET", 401), login("second"), listed(), failed("GET", 401), login("third"),
            failed("GET", 401),
        ]
        let requests = try await play(steps) { provider in
            for _ in 0..<2 { _ = try await provider.list(of: "a") }
            await expectFailure(.refused, saying: "check the credentials") { _ = try await provider.list(of: "a") }
        }
        #expect(
            requests.compactMap { $0.headers["X-Auth-Token"] } == [
                "gAAAAfirst", "gAAAAfirst", "second", "second", "third",
            ]
        )
    }

    @Test mutating func theCatalogIsSearchedByRegionAndInterface() async throws {
        (variables["OS_REGION_NAME"], variables["OS_INTERFACE"]) = ("two", "internalURL")
        try await play([listed(wanting: "https://two.invalid/internal/servers")]) { _ = try await $0.list(of: "a") }
        for (region, interface, words) in [
            ("", "public", "offers compute as one public, two"), ("three", "public", "set region"),
            ("two", "admin", "without TLS"),
        ] {
            (variables["OS_REGION_NAME"], variables["OS_INTERFACE"]) = (region, interface)
            try await play([]) { provider in
                await expectFailure(.refused, saying: words) { _ = try await provider.list(of: "a") }
            }
        }
    }

    @Test func ofTwinsOnTwoPagesTheOldestStays() async throws {
        let steps = [
            listed(server("a", "BUILD", second: 2), hasNext: true),
            listed(server("b", "SHUTOFF", second: 1), wanting: "limit=200&marker=a"),
            ScriptedCloud.step("DELETE https://one.invalid/public/servers/a", 204),
        ]
        try await play(steps) { provider in
            let found = try await provider.list(of: machine.clusterID)
            #expect(found == [ProviderMachine(machine, .suspended)])
        }
    }

    @Test(arguments: [true, false])
    func aListThatChangesUnderItsMarkerIsReadAnew(isGone: Bool) async throws {
        let first = listed(server("a", "BUILD"), hasNext: true)
        let steps = [first, isGone ? failed("marker=a", 400) : first, listed(server("a", "ACTIVE"))]
        try await play(steps) { provider in
            let found = try await provider.list(of: machine.clusterID)
            #expect(found == [ProviderMachine(machine, .running)])
        }
    }

    @Test mutating func aServerInASilentCellIsNotGone() async throws {
        // The space follows the URL: with any query Nova would hide the cell.
        let silent = listed(#"{"id":"a","status":"UNKNOWN"}"#, wanting: "/public/servers ")
        let whole = listed(#"{"id":"b","name":"other"}"#, wanting: "/public/servers ")
        launch.isResuming = true
        let steps = [
            listed(), silent, listed(), silent, listed(), silent, listed(), whole, listed(server("a", "SHUTOFF")),
        ]
        try await play(steps) { provider in
            func list() async throws -> [ProviderMachine] {
                try await provider.list(of: machine.clusterID, starting: [], existing: [machine])
            }
            await expectFailure(.uncertain, saying: "a cell of Nova") { _ = try await list() }
            await expectFailure(.uncertain, saying: "a cell of Nova") { try await provider.start(machine, launch) }
            await expectFailure(.uncertain, saying: "a cell of Nova") { try await provider.suspend(machine) }
            let (deleted, back) = (try await list(), try await list())
            #expect(deleted == [] && back == [ProviderMachine(machine, .suspended)])
        }
    }

    @Test func aProjectWithSeveralNetworksIsToldToNameOne() async throws {
        let message = "Multiple possible networks found, use a Network ID to be more specific."
        try await play([listed(), flavors, failed(creation, 409, message), listed()]) { provider in
            await expectFailure(.refused, saying: "the option network") { try await provider.start(machine, launch) }
        }
    }

    @Test func aNearlyFullPageIsNotTakenForTheLast() async throws {
        let page = (1...199).map { #"{"id":"s\#($0)","status":"ACTIVE"}"# }.joined(separator: ",")
        try await play([listed(page), listed(server("a", "ACTIVE"), wanting: "marker=s199")]) { provider in
            let found = try await provider.list(of: machine.clusterID)
            #expect(found == [ProviderMachine(machine, .running)])
        }
    }

    @Test(arguments: [
        ("ERROR", #""fault":{"message":"No valid\nhost\u001b"},"#, ProviderMachine.Condition.failed("No valid host")),
        ("ERROR", #""OS-EXT-STS:task_state":"deleting","#, .stopping),
        ("ACTIVE", #""OS-EXT-STS:task_state":"powering-off","#, .stopping),
        ("SHUTOFF", #""OS-EXT-STS:task_state":"powering-on","#, .running), ("SHELVED_OFFLOADED", "", .suspended),
    ])
    func statusAndTaskMakeTheCondition(status: String, more: String, condition: ProviderMachine.Condition) async throws
    {
        try await play([listed(server("a", status, more: more))]) { provider in
            let found = try await provider.list(of: machine.clusterID)
            #expect(found == [ProviderMachine(machine, condition)])
        }
    }

    @Test func aConflictIsWaitedOutUnlessAnotherWasQuicker() async throws {
        let (active, conflict) = (listed(server("a", "ACTIVE")), failed("os-stop", 409))
        let waited = [active, conflict, active, ScriptedCloud.step("os-stop", 202)]
        let endless = [active, conflict, active, conflict, active, conflict, active]
        try await play([active, conflict, listed(server("a", "SHUTOFF"))] + waited + endless) { provider in
            for _ in 0..<2 { try await provider.suspend(machine) }
            await expectFailure(.uncertain, saying: "busy") { try await provider.suspend(machine) }
        }
    }

    @Test func throttlingIsWaitedOutForAWhile() async throws {
        let busy = failed("GET", 429)
        try await play([busy, busy, listed(), busy, busy, busy]) { provider in
            _ = try await provider.list(of: "a")
            await expectFailure(.uncertain, saying: "429") { _ = try await provider.list(of: "a") }
        }
    }

    @Test func aRefusalDoesNotHideWhatMayHaveBeenMade() async throws {
        let quota = [listed(), flavors, failed(creation, 403, "Quota exceeded for cores")]
        let steps =
            quota + [listed()] + [listed(), flavors, failed(creation, 504)] + quota + [listed()] + quota + [
                listed(server("a", "BUILD")), failed("GET", 403),
            ]
        try await play(steps) { provider in
            await expectFailure(.refused, saying: "higher quota") { try await provider.start(machine, launch) }
            await expectFailure(.uncertain, saying: "504") { try await provider.start(machine, launch) }
            await expectFailure(.uncertain, saying: "higher quota") { try await provider.start(machine, launch) }
            try await provider.start(machine, launch)
            await expectFailure(.uncertain, saying: "roles member") { try await provider.start(machine, launch) }
        }
    }

    @Test func errorsAreWithoutSecrets() async throws {
        let data = Data(CloudInit.text(name: machine.name, launch).utf8).base64EncodedString()
        try await play([listed(), flavors, failed(creation, 400, "hunter2, gAAAAfirst: Value \(data)"), listed()]) {
            provider in
            await expectFailure(.refused, saying: "400: [hidden], [hidden]: Value [hidden]...; check") {
                try await provider.start(machine, launch)
            }
        }
    }
}
