/// What Package.swift says about the targets: their order, what each may import, and which are pure.
struct Manifest {
    /// One target.
    struct Target: Equatable {
        /// The helper of Package.swift that declares it.
        enum Kind: String {
            case module, systemLibrary, program, tests
        }
        let name: String
        let kind: Kind
        /// Folder of its sources, from the root.
        let folder: String
        /// What it names itself: targets of this package, and products of others.
        let own: Dependencies
        /// What its layer names.
        var shared: Dependencies
        /// It is in a pure layer, or is one of the two pure modules of other layers.
        let isPure: Bool

        var targets: [String] { own.targets + shared.targets }
        var products: [String] { own.products + shared.products }
    }

    struct Dependencies: Equatable {
        var targets: [String] = []
        var products: [String] = []
    }

    let targets: [Target]

    subscript(name: String) -> Target? { targets.first { $0.name == name } }

    /// Targets that stand before the given one.
    func above(_ name: String) -> Set<String> {
        Set(targets.prefix { $0.name != name }.map(\.name))
    }

    /// The targets that a target depends on, directly or through others.
    func needs(of target: Target) -> Set<String> {
        var found = Set<String>()
        var open = target.targets
        while let name = open.popLast() {
            if found.insert(name).inserted { open += self[name]?.targets ?? [] }
        }
        return found
    }

    init(_ text: String) {
        var productOf: [String: String] = [:]
        for match in text.matches(of: /let (\w+) = Target\.Dependency\.product\(name: "([^"]+)"/) {
            productOf[String(match.1)] = String(match.2)
        }
        func dependencies(_ list: Substring?) -> Dependencies {
            let list = list ?? ""
            return Dependencies(
                targets: list.matches(of: /"([^"]+)"/).map { String($0.1) },
                products: list.replacing(/"[^"]*"/, with: "").matches(of: /\w+/).compactMap { productOf[String($0.0)] }
            )
        }

        // What stands below the layers is built on demand only, such as the benchmarks.
        let layers = text.firstMatch(of: /(?s)let layers\b.*?\n\]/)?.0 ?? ""
        let declaration =
            #/
            \b(pureLayer|layer)\(\s*"(\w+)"(?:,\s*shared:\ \[([^\]]*)\])?
            |\b(module|systemLibrary|program|tests)\(\s*(?:name:\ )?"([^"]+)"
                (?:,\s*\[([^\]]*)\])?(?:,\s*path:\ "([^"]+)")?
            /#
        var found: [Target] = []
        var layer = (folder: "", shared: Dependencies(), isPure: false)
        for match in layers.matches(of: declaration) {
            if let folder = match.2 {
                layer = ("Sources/\(folder)", dependencies(match.3), match.1 == "pureLayer")
            }
            guard let kind = match.4.flatMap({ Target.Kind(rawValue: String($0)) }), let name = match.5 else {
                continue
            }
            if kind == .tests || name == "integration" { layer = ("Tests", Dependencies(), false) }
            found.append(
                Target(
                    name: String(name),
                    kind: kind,
                    folder: match.7.map(String.init) ?? "\(layer.folder)/\(name)",
                    own: dependencies(match.6),
                    shared: layer.shared,
                    isPure: layer.isPure || ["ClusterSim", "SlurmCLI", "ForeignJobs"].contains(name)
                )
            )
        }
        // The agent has every feature.
        if let agent = found.firstIndex(where: { $0.name == "Agent" }) {
            found[agent].shared.targets += found.filter { $0.folder.hasPrefix("Sources/Features/") }.map(\.name)
        }
        targets = found
    }

    /// Package.swift of this checkout.
    static func ofThisPackage() throws -> Manifest { Manifest(try Repository.text(of: "Package.swift")) }
}
