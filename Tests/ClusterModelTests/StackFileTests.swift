import JobFile
import JobModel
import Testing

struct StackFileTests {
    private static let db: Sketch = [
        "service": "db", "image": "/i", "volumes": [["name": "pg", "to": "/data"], ["name": "own", "to": "/own"]],
    ]
    private static let web: Sketch = [
        "service": "web", "image": "/i", "after": ["migrate", ["job": "db", "on": "ready"], "other"],
    ]
    private static let migrate: Sketch = ["name": "migrate", "image": "/i", "after": "db"]
    private static let shop: Sketch = [
        "stack": "shop", "volumes": [["name": "pg", "size": "5GiB"], "spare"], "services": [web, db],
        "steps": [migrate],
    ]

    private func parse(_ sketch: Sketch, named name: String? = nil) throws -> StackFile {
        try #require(try StackFile(sketch.node, named: name, folder: "/", now: .epoch))
    }

    @Test func membersComeAfterTheirDependencies() throws {
        let members = try parse(Self.shop).members
        #expect(members.map(\.name) == ["db", "migrate", "web"])
        #expect(members.map(\.after) == [[], ["db"], ["migrate", "db"]])
        #expect(members[2].specification.after.map(\.job) == ["other"])
        #expect(members[1].specification.network != nil)
    }

    @Test func membersAndDeclaredVolumesGetTheNameOfTheStack() throws {
        let file = try parse(Self.shop, named: "blue")
        #expect(file.members.map(\.specification.name) == ["blue-db", "blue-migrate", "blue-web"])
        #expect(file.members[0].specification.stack == StackMember(stack: "blue", name: "db"))
        #expect(file.members[0].specification.volumes.map(\.name) == ["blue-pg", "own"])
        #expect(file.volumes.map(\.name) == ["blue-pg", "blue-spare"])
        #expect(file.volumes.map(\.quota) == [.gibibytes(5), nil])
    }

    @Test func aServiceFileIsNoStack() throws { #expect(try StackFile(Self.db.node, folder: "/", now: .epoch) == nil) }

    private static let mistakes: [(Sketch, String, String)] = [
        (shop.with("stack", "Shop"), "stack", "a-z"),
        (shop.with("stack", .scalar(String(repeating: "a", count: 56), isQuoted: false)), "steps[0]", "63 characters"),
        (shop.with("services", []), "services", "at least one service"),
        (shop.with("services", [db, db]), "services[1]", "rename one"),
        (shop.with("services", [migrate]), "services[0]", "belongs in `steps`"),
        (shop.with("services", [db.with("port", "x")]), "services[0].port", "x"),
        (shop.with("services", [web, db.with("after", "web")]), "services[1].after", "web after db after web"),
        (shop.with("steps", [db]), "steps[0]", "belongs in `services`"),
        (shop.with("steps", [migrate.with("array", 3)]), "steps[0].array", "a step cannot"),
        (shop.with("steps", [migrate.with("after", [["job": "db", "on": "end"]])]), "steps[0].after", "remove `on`"),
        (
            shop.with("steps", [migrate.with("volumes", [["name": "pg", "to": "/d"]])]), "services[1].volumes",
            "shared: true"
        ),
        (shop.with("volumes", ["pg", "pg"]), "volumes[1]", "remove one"),
    ]

    @Test(arguments: mistakes)
    func aMistakeIsReportedAtItsPlace(file: Sketch, path: String, words: String) throws {
        let error = try #require(throws: DocumentProblems.self) { try StackFile(file.node, folder: "/", now: .epoch) }
        #expect(error.problems.map(\.path) == [path])
        #expect(error.problems.first?.message.contains(words) == true)
    }

    @Test func builtImagesGoToTheirOwnMembers() throws {
        let file = Self.shop.with("services", [Self.web.with("image", ["build": "a"]), Self.db])
            .with("steps", [Self.migrate.with("image", ["build": "b"])])
        let builds = try #require(try DocumentWithBuilds(file.node, folder: "/", now: .epoch))
        #expect(!builds.canAwaitBuilds)
        let text = builds.text(with: ["one", "two"].map { .version(DatasetVersionID(DatasetID(rawValue: $0), 1)) })
        let places = ["one@1", "steps", "two@1"].compactMap { text.firstRange(of: $0)?.lowerBound }
        #expect(places.count == 3)
        #expect(places == places.sorted())
    }
}
