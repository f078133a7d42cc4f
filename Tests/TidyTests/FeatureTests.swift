import Testing

/// The core does not know the features, and the architecture page draws both as they are.
struct FeatureTests {
    static let list = "Sources/Assembly/Agent/Assembly/Features.swift"

    static func features(of manifest: Manifest) -> [String] {
        manifest.targets.filter { $0.folder == "Sources/Features/\($0.name)" }.map(\.name)
    }

    /// The modules inside the features' folders, such as their `Rules`.
    static func parts(_ kind: String, of manifest: Manifest) -> [String] {
        manifest.targets.filter { $0.folder.hasPrefix("Sources/Features/") && $0.folder.hasSuffix("/\(kind)") }
            .map(\.name)
    }

    /// What is wrong with a picture that has a row for each of the agent's layers, the highest first.
    static func problems(inPicture picture: Substring, of manifest: Manifest) -> [String] {
        let rows = picture.split(separator: "\n").filter { !$0.hasPrefix("-") }
            .map { $0.split(separator: " ").map(String.init) }
        var layers: [String] = []
        for target in manifest.targets where layers.first != "Assembly" {
            let layer = String(target.folder.split(separator: "/")[1])
            if layers.first != layer { layers.insert(layer, at: 0) }
        }
        var problems: [String] = []
        if rows.map({ $0[0] }) != layers { problems.append("the picture's rows must be \(layers)") }
        if !rows.contains(["Features"] + features(of: manifest)) {
            problems.append("the picture's features must be \(features(of: manifest))")
        }
        return problems
    }

    static func problems(inImportsOf file: Repository.File, features: [String]) -> [String] {
        guard file.path != list, !file.path.hasPrefix("Sources/Features/") else { return [] }
        return LayeringTests.imports(of: file.text).filter { features.contains($0.module) }
            .map { "\(file.path):\($0.line): only \(list) may import the feature \($0.module)" }
    }

    @Test func pictureFollowsThePackage() throws {
        let page = try Repository.text(of: LayoutTests.page)
        let picture = try #require(page.firstMatch(of: /(?s)## The core and the features.*?```\n(.*?)```/)?.1)
        expectNone(Self.problems(inPicture: picture, of: try Manifest.ofThisPackage()))
    }

    @Test func oneListNamesAllFeatures() throws {
        let manifest = try Manifest.ofThisPackage()
        let features = Self.features(of: manifest) + Self.parts("Rules", of: manifest)
        let listed = LayeringTests.imports(of: try Repository.text(of: Self.list)).map(\.module)
        #expect(Set(listed) == Set(features + ["ClusterState", "FeatureCore"]))
        for file in try Repository.files(below: "Sources", suffix: ".swift") {
            let isClient = file.path.hasPrefix("Sources/Client/") || file.path.hasPrefix("Sources/Programs/")
            let messages = isClient ? [] : Self.parts("Messages", of: manifest)
            expectNone(Self.problems(inImportsOf: file, features: features + messages))
        }
    }

    /// A host lists what it can do in `HostAbilities`, so that a stand-in can do the same.
    @Test func noCodeCastsTheContainerHost() throws {
        for file in try Repository.files(below: "Sources", suffix: ".swift") where file.text.contains("Host") {
            expectNone(
                file.lines.enumerated().filter {
                    $1.contains("Host") && $1.contains(/\b(as[?!]|is) (any )?[A-Z]\w*Host\b/)
                }
                .map { "\(file.path):\($0.offset + 1): use HostAbilities instead of a cast" }
            )
        }
    }

    @Test func plantedFaultsAreFound() {
        let manifest = Manifest(
            """
            let layers = [
            layer("Model", [module("A")]), layer("Features", [module("B"), module("C")]),
            layer("Assembly", [module("Agent")]), layer("Client", [module("D")])
            ]
            """
        )
        #expect(Self.problems(inPicture: "Assembly x\nFeatures B  C\n--- core\nModel y\n", of: manifest) == [])
        #expect(Self.problems(inPicture: "Assembly x\nFeatures B\nModel y\n", of: manifest).count == 1)
        #expect(Self.problems(inPicture: "Assembly x\nModel y\nFeatures B C\n", of: manifest).count == 1)
        for (path, count) in [("Sources/Assembly/Agent/A.swift", 1), (Self.list, 0), ("Sources/Features/C/C.swift", 0)]
        {
            #expect(Self.problems(inImportsOf: .init(path: path, text: "import B"), features: ["B"]).count == count)
        }
    }
}
