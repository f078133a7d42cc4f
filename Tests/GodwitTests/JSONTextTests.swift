import ControlMessages
import SwiftProtobuf
import Testing

@testable import godwit

/// What programs read.
struct JSONTextTests {
    @Test func messagesAreTheirProto3Mapping() throws {
        try expectGolden(
            jsonText(WireJobListReply.with { $0.jobs = [Scene.linpack, Scene.waiting] }, isIndented: true),
            "job-list.json"
        )
        try expectGolden(jsonText(Scene.shown, isIndented: true), "job-show.json")
        try expectGolden(jsonText(Scene.explanation, isIndented: false), "job-explain.json")
        try expectGolden(jsonText(Scene.status, isIndented: true), "status.json")
        try expectGolden(jsonText(WireNodeShowReply.with { $0.node = Scene.node }, isIndented: true), "node-show.json")
    }

    @Test func `An empty list is written, at every depth`() throws {
        #expect(try jsonText(WireJobListReply(), isIndented: false) == #"{"jobs":[]}"# + "\n")
        var reply = WireSiteShowReply()
        reply.summary = WireSiteSummary()
        reply.nodes = ["a"]
        let summary = #"{"gateways":[],"through":[],"storageNetworks":[]}"#
        let site = #"{"summary":\#(summary),"nodes":["a"],"links":[],"problems":[]}"#
        #expect(try jsonText(reply, isIndented: false) == site + "\n")
        var sites = WireSiteListReply()
        sites.sites = [WireSiteSummary(), WireSiteSummary()]
        #expect(try jsonText(sites, isIndented: false) == #"{"sites":[\#(summary),\#(summary)]}"# + "\n")
    }

    @Test(arguments: ["gpus", "}", "]{[", "\\", "\"", "\\\"gpus\":[", "é\n"])
    func `Text that looks like JSON stays text`(text: String) throws {
        var reply = WireNodeShowReply()
        reply.node.name = text
        reply.node.labels = [text: text]
        let json = try jsonText(reply, isIndented: false)
        #expect(try WireNodeShowReply(jsonString: json) == reply)
        #expect(json.hasSuffix(#""gpus":[],"capabilities":[]},"jobs":[],"departures":[]}"# + "\n"))
    }

    @Test func `An exit code of 0 differs from none`() throws {
        var job = WireJobSummary()
        #expect(try !jsonText(job, isIndented: false).contains("exitCode"))
        job.exitCode = 0
        #expect(try jsonText(job, isIndented: false).contains(#""exitCode":0"#))
    }

    @Test func indentingChangesNothingButSpace() throws {
        for message in [Scene.shown as any Message, Scene.explanation, WireJobListReply(), Scene.status] {
            let line = try jsonText(message, isIndented: false)
            let indented = try jsonText(message, isIndented: true)
            #expect(line.split(separator: "\n").count == 1)
            #expect(try type(of: message).init(jsonString: indented).isEqualTo(message: message))
        }
        #expect(
            indentedJSON(#"{"a":"x,{\"}","b":[],"c":{}}"#) == "{\n  \"a\": \"x,{\\\"}\",\n  \"b\": [],\n  \"c\": {}\n}"
        )
    }
}
