import LinuxSystem
import Testing

@testable import Containers

struct OutputPlanTests {
    private func plan(_ paths: [String], prefix: String? = nil) throws -> OutputPlan {
        let layer = "/tmp/godwit-output-\(UInt64.random(in: 0 ... .max))"
        defer { try? FileSystem.removeAll(layer) }
        let files = [
            "r/a.csv", "r/b.csv", "r/.c.csv", "r/stdout", "r/x[1]", "r/one/m.pt", "r/two/deep/m.pt", "s/a.csv",
            "top.log",
        ]
        for file in files {
            try FileSystem.createFolder(FileSystem.parent(of: "\(layer)/\(file)"))
            try FileSystem.replace("\(layer)/\(file)", with: "")
        }
        try FileSystem.link(layer + "/r/away", to: layer + "/r/one")
        return try OutputPlan(paths: paths, prefix: prefix, layer: layer) { path in
            FileSystem.status(layer + path).map { _ in path == "/" ? "" : path }
        }
    }

    @Test(arguments: [
        (["/r/*.csv"], ["a.csv", "b.csv"]), (["/r/[b-z].c?v"], ["b.csv"]), (["/r/.*"], [".c.csv"]),
        (["/r/*/m.pt"], ["one/m.pt"]), (["/r/**/m.pt"], ["one/m.pt", "two/deep/m.pt"]),
        (["/**/**/a.csv"], ["r/a.csv", "s/a.csv"]), (["/*.log"], ["top.log"]), (["/r/x[1]"], ["x[1]"]),
        (["/r/*.csv", "/r/a.*"], ["a.csv", "b.csv"]), (["/r/**/m.pt", "/r/t*"], ["one/m.pt", "two"]),
    ])
    func `A match is stored once, under its path from the first wildcard on`(paths: [String], names: [String]) throws {
        let plan = try plan(paths)
        #expect(plan.items.map(\.name) == names)
        #expect(plan.missing.isEmpty && plan.warnings.isEmpty)
    }

    @Test func `With a prefix, names are relative to it`() throws {
        let plan = try plan(["/r/one/m.pt", "/r/two/*/m.pt", "/r/a.*"], prefix: "/r")
        #expect(plan.items.map(\.name) == ["one/m.pt", "two/deep/m.pt", "a.csv"])
    }

    @Test func `A path without matches is reported as missing`() throws {
        let absent = ["/r/*.txt", "/absent", "/absent/*", "/top.log/*"]
        #expect(try plan(absent + ["/r/a.csv"]).missing == absent)
    }

    @Test func `No file replaces another`() throws {
        let plan = try plan(["/r/a*", "/r/std*", "/s/a.csv"])
        #expect(
            plan.items.map { "\($0.source) \($0.name)" } == [
                "/s/a.csv a.csv", "/r/a.csv a.csv.2", "/r/away away", "/r/stdout stdout.2",
            ]
        )
        #expect(plan.warnings == ["/r/a.csv is stored as a.csv.2, because its name was taken (2 are renamed)."])
    }
}
