import ClusterModel
import LinuxSystem
import Providers

/// A site's `provider`, for this computer and for the node that calls it.
struct ProviderSettings: Sendable {
    /// The keys that name files with which the cloud is called.
    private static let fileKeys = ["credentials", "caFile"]
    private static let programKeys = ["program", "start", "stop", "list", "cloud"]
    private static let packagedFolder = "/usr/share/godwit/providers/"
    private static let packagedPrograms = ["azure", "gcp", "opennebula"]

    /// With absolute paths.
    private let document: DocumentNode
    private let site: SiteID
    private let environment: [String: String]

    init(_ document: DocumentNode, of site: SiteID, folder: String, environment: [String: String]) {
        self.site = site
        self.environment = environment
        self.document = document.replacingTexts { path, text in
            let isPath =
                Self.fileKeys.contains(path.last ?? "") || (Self.programKeys + ["folder"]).contains(path.joined())
            guard isPath, !text.hasPrefix("/"), !text.isEmpty else { return text }
            if text.hasPrefix("~/"), let home = environment["HOME"] { return home + text.dropFirst() }
            return "\(folder)/\(text.trimmingPrefix("./"))"
        }
    }

    /// The provider on this computer, with its state in `folder`.
    func provider(folder: String) throws(DocumentProblems) -> any CloudProvider {
        if let kind = text("kind"), Self.packagedPrograms.contains(kind) {
            let remedy = "write kind: exec and program: \(Self.packagedFolder)\(kind); see operating/other-clouds.md"
            throw DocumentProblems([problem("kind", remedy)])
        }
        let provider: any Provider
        do {
            provider = try ProviderKind.provider(from: document, folder: folder, environment: environment)
        } catch {
            throw DocumentProblems(error.problems.map { problem($0.path, $0.message, at: $0.position) })
        }
        let isComplete = text("kind") != "exec" || text("program") ?? text("cloud") != nil && provider.canList
        guard let cloud = provider as? any CloudProvider, isComplete else {
            let remedy =
                "cannot make networks; use ec2, openstack, or exec with `list` and `cloud`, and without `owner`"
            throw DocumentProblems([problem("kind", remedy)])
        }
        return cloud
    }

    /// Throws if the provider works here only through this computer's environment, which is never sent to a node.
    func requireUsableOnNodes() throws(DocumentProblems) {
        let required = ["ec2": ["credentials", "region"], "openstack": ["credentials"]][text("kind") ?? ""] ?? []
        let problems = required.filter { text($0) == nil }.map {
            problem($0, "is missing; the first node needs it to start the machines of classes")
        }
        guard problems.isEmpty else { throw DocumentProblems(problems) }
        guard site.rawValue.count <= 40 else {
            throw DocumentProblems([problem("", "is named after its site; give that a name of at most 40 characters")])
        }
    }

    /// The provider's file for an agent, and the files that it names.
    func nodeFiles(adding additions: [String: String]) throws(SetupFailure) -> [HostFile] {
        let stem = "/etc/godwit/providers/\(site)"
        var sources: [(target: String, source: String)] = []
        var copy = document.replacingTexts { path, text in
            if path == ["folder"] || path == ["profile"] || path == ["settings", "python"] { return nil }
            guard let key = path.last, Self.fileKeys.contains(key) else { return text }
            sources.append(("\(stem).\(key)", text))
            return "\(stem).\(key)"
        }
        if case .mapping(let pairs) = copy.content {
            let added = additions.sorted { $0.key < $1.key }.map { key, value in
                (
                    key: DocumentKey(text: key, position: copy.position),
                    value: DocumentNode(content: .scalar(text: value, isQuoted: true), position: copy.position)
                )
            }
            copy.content = .mapping(pairs + added)
        }
        var files: [HostFile] = []
        for (target, source) in sources {
            do {
                // A file of AWS often has the keys of other accounts too.
                let content =
                    text("kind") == "ec2" && target == "\(stem).credentials"
                    ? Array(try EC2Provider.credentials(ofProfile: text("profile") ?? "default", in: source).utf8)
                    : try FileSystem.read(source)
                files.append(HostFile(path: target, content: content))
            } catch {
                throw SetupFailure("the provider of site \(site): \(error)")
            }
        }
        return files + [HostFile(path: stem + ".yaml", content: Array(copy.yamlText.utf8))]
    }

    /// What a node must run before its agent can call the provider's programs; nil if there are none.
    var installScript: String? {
        let lines = Set(Self.programKeys.compactMap(text)).sorted().map { program in
            let name = String(program.trimmingPrefix(Self.packagedFolder))
            if Self.packagedPrograms.contains(name) { return "\(Self.packagedFolder)install-sdk \(name)" }
            let word = program.quotedForShell
            return "[ -x \(word) ] || { echo \(word) 'is missing; install it on this node too' >&2; exit 1; }"
        }
        return lines.isEmpty ? nil : lines.joined(separator: "\n")
    }

    private func text(_ key: String) -> String? {
        guard case .mapping(let pairs) = document.content,
            case .scalar(let text, _)? = pairs.first(where: { $0.key.text == key })?.value.content
        else { return nil }
        return text
    }

    private func problem(_ key: String, _ message: String, at position: SourcePosition? = nil) -> DocumentProblem {
        let path = "the provider of site \(site)" + (key.isEmpty ? "" : ": \(key)")
        return DocumentProblem(position: position ?? document.position, path: path, message: message)
    }
}

extension DocumentNode {
    /// A copy in which `change` has replaced each text of nested mappings, or has removed it by returning nil.
    fileprivate func replacingTexts(
        below path: [String] = [],
        _ change: (_ path: [String], _ text: String) -> String?
    ) -> DocumentNode {
        guard case .mapping(let pairs) = content else { return self }
        var changed: [(key: DocumentKey, value: DocumentNode)] = []
        for (key, value) in pairs {
            guard case .scalar(let text, let isQuoted) = value.content else {
                changed.append((key, value.replacingTexts(below: path + [key.text], change)))
                continue
            }
            guard let new = change(path + [key.text], text) else { continue }
            let scalar = Content.scalar(text: new, isQuoted: isQuoted || new != text)
            changed.append((key, DocumentNode(content: scalar, position: value.position)))
        }
        return DocumentNode(content: .mapping(changed), position: position)
    }
}
