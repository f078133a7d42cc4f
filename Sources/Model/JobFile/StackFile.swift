package import JobModel

/// The services, steps and volumes of one application, which are applied together or not at all.
package struct StackFile: Sendable, Equatable {
    /// A service, or a step that runs once in each update.
    package struct Member: Sendable, Equatable {
        /// The short name.
        package var name: String
        /// The short names of the members that it depends on; other dependencies stay in its specification.
        package var after: [String] = []
        /// Those of ``after`` that only need to have started.
        package var afterStart: [String] = []
        /// The specification, with the names that the member and the stack's volumes have in the cluster.
        package var specification: JobSpecification

        fileprivate var path: String
        fileprivate var position: SourcePosition
    }

    /// A volume that is created if it is missing.
    package struct Volume: Sendable, Equatable {
        /// The volume's name in the cluster.
        package var name: String
        /// The entry's `size`; without one, a new volume gets the default, and an existing one keeps its quota.
        package var quota: ByteCount?
        /// The storage of a new volume; nil for the only one that is open to the owner.
        package var storage: String?
    }

    /// The keys that list members.
    static let memberKeys = ["services", "steps"]
    /// The keys of the file itself; those of a member are read with the member.
    private static let keys: [String] = JobKey.stack.map(\.path).filter { !$0.hasSuffix(".after") }

    /// The keys that a step cannot have, because it is one container that runs when the update reaches it.
    private static let refusedStepKeys = ["array", "schedule", "objective", "nodes", "batchScript", "function"]

    /// The stack's name.
    package private(set) var name = ""
    /// The members, each after those that it depends on.
    package var members: [Member] = []
    /// The declared volumes, in the order of the file.
    package private(set) var volumes: [Volume] = []

    /// Whether a document is a stack file, valid or not.
    package static func isStack(_ document: DocumentNode) -> Bool {
        guard case .mapping(let pairs) = document.content else { return false }
        return pairs.contains { $0.key.text == "stack" }
    }

    /// Parses a document as ``JobSpecificationParser`` does, or returns nil if it does not describe a stack.
    ///
    /// `otherName` replaces the name in the file.
    package init?(
        _ document: DocumentNode,
        named otherName: String? = nil,
        folder: String,
        now: Timestamp
    ) throws(DocumentProblems) {
        guard Self.isStack(document) else { return nil }
        var parser = JobSpecificationParser(folder: folder, now: now)
        parser.reader = DocumentReader(keys: Self.keys, synonyms: ["name": "stack", "jobs": "steps", "quota": "size"])
        let root = parser.reader.mapping(document, path: "")
        name = otherName ?? root?["stack"].flatMap { parser.reader.text($0, path: "stack") } ?? ""
        guard isDNSLabel(name) else {
            let message = "a stack's name has 1 to 63 of a-z, 0-9 and -, as in stack: shop"
            parser.reader.report(root?["stack"]?.position ?? document.position, "stack", message)
            throw DocumentProblems(parser.reader.problems)
        }
        if let node = root?["volumes"] { readVolumes(node, &parser) }
        var reader = parser.reader
        var count = 0
        for key in Self.memberKeys {
            let expected = "a list such as [{\(key == "steps" ? "name" : "service"): web, image: nginx}]"
            let nodes = root?[key].flatMap { reader.list($0, path: key, expected: expected) } ?? []
            count += nodes.count
            if key == "services" && nodes.isEmpty || count > StackMember.countLimit, reader.problems.isEmpty {
                let limit = "at least one service, and at most \(StackMember.countLimit) services and steps"
                reader.report(root?[key]?.position ?? document.position, key, "list \(limit)")
            }
            for (index, node) in nodes.prefix(StackMember.countLimit).enumerated()
            where reader.problems.count < DocumentReader.suggestionLimit {
                readMember(node, path: "\(key)[\(index)]", isStep: key == "steps", folder: folder, now: now, &reader)
            }
        }
        if reader.problems.isEmpty {
            for index in members.indices { separateDependencies(of: index, &reader) }
            checkWriters(&reader)
            sort(&reader)
        }
        guard reader.problems.isEmpty else { throw DocumentProblems(reader.problems) }
    }

    /// The name of a member or volume in the cluster; one that is too long is reported.
    private func scoped(
        _ short: String,
        at place: SourcePosition,
        _ path: String,
        _ reader: inout DocumentReader
    ) -> String {
        let full = StackMember(stack: name, name: short).scopedName
        if !isDNSLabel(short) {
            reader.report(place, path, "a name has 1 to 63 of a-z, 0-9 and -")
        } else if !isDNSLabel(full) {
            reader.report(place, path, "'\(full)' has more than 63 characters; shorten this name or the stack's")
        }
        return full
    }

    private mutating func readVolumes(_ list: DocumentNode, _ parser: inout JobSpecificationParser) {
        let nodes = parser.reader.list(list, path: "volumes", expected: "a list such as [{name: data, size: 5GiB}]")
        if nodes?.count ?? 0 > StackMember.countLimit {
            return parser.reader.report(list.position, "volumes", "list at most \(StackMember.countLimit) volumes")
        }
        for (index, node) in (nodes ?? []).enumerated() {
            let path = "volumes[\(index)]"
            var nameNode: DocumentNode? = node
            var mapping: DocumentMapping?
            if case .mapping = node.content {
                mapping = parser.reader.mapping(node, path: path)
                nameNode = mapping?["name"]
                if nameNode == nil { parser.reader.report(node.position, path, "'name' is missing; add it") }
            }
            guard let short = nameNode.flatMap({ parser.reader.text($0, path: path) }) else { continue }
            var volume = Volume(name: scoped(short, at: node.position, path, &parser.reader))
            volume.quota = mapping?["size"].flatMap { parser.memory($0, "\(path).size") }
            volume.storage = mapping?["storage"].flatMap { parser.reader.text($0, path: "\(path).storage") }
            if volumes.contains(where: { $0.name == volume.name }) {
                parser.reader.report(node.position, path, "two volumes are called '\(short)'; remove one")
            }
            volumes.append(volume)
        }
    }

    private mutating func readMember(
        _ node: DocumentNode,
        path: String,
        isStep: Bool,
        folder: String,
        now: Timestamp,
        _ reader: inout DocumentReader
    ) {
        if case .mapping = node.content, isStep != (node.value(at: "service") == nil) {
            let remedy = isStep ? "a service belongs in `services`" : "write `service: NAME`; a job belongs in `steps`"
            return reader.report(node.position, path, remedy)
        }
        for key in Self.refusedStepKeys where isStep {
            guard let value = node.value(at: key) else { continue }
            return reader.report(value.position, "\(path).\(key)", "a step cannot have this key; remove it")
        }
        var job: JobSpecification
        do { job = try JobSpecificationParser.parse(node, folder: folder, now: now) } catch {
            for problem in error.problems {
                reader.report(
                    problem.position,
                    problem.path.isEmpty ? path : "\(path).\(problem.path)",
                    problem.message
                )
            }
            return
        }
        if job.delivery != nil || (try? ImageBuild(ofJob: node, folder: folder))?.isFollowed == true {
            let message = "a service that follows a git branch is updated by itself; move it to a file of its own"
            reader.report(node.position, path, message)
        }
        let short = job.name
        if members.contains(where: { $0.name == short }) {
            reader.report(node.position, path, "two services or steps are called '\(short)'; rename one")
        }
        job.name = scoped(short, at: node.position, path, &reader)
        job.stack = StackMember(stack: name, name: short)
        for (index, mount) in job.volumes.enumerated() {
            let full = StackMember(stack: name, name: mount.name).scopedName
            if volumes.contains(where: { $0.name == full }) { job.volumes[index].name = full }
        }
        if isStep {
            // A step talks to the services, so it needs an address, and its connections would not survive a restore.
            if job.network == nil, !job.usesHostNetwork { job.network = JobSpecification.Network() }
            if node.value(at: "checkpoint") == nil {
                job.checkpoint.recovery = .restart
                if job.retries.limit == 0 { job.rollBackByDefault() }
            }
        }
        members.append(Member(name: short, specification: job, path: path, position: node.position))
    }

    /// Moves a member's dependencies on other members out of its specification.
    private mutating func separateDependencies(of index: Int, _ reader: inout DocumentReader) {
        var outside: [JobSpecification.Dependency] = []
        for dependency in members[index].specification.after {
            guard let other = members.first(where: { $0.name == dependency.job }) else {
                outside.append(dependency)
                continue
            }
            if dependency.on == .start {
                members[index].afterStart = members[index].afterStart + [other.name]
            } else if dependency.on != .success, dependency.on != .ready || other.specification.service == nil {
                let message =
                    "a member waits until another has started, a service is ready or a step has succeeded; remove `on` "
                    + "from '\(other.name)'"
                reader.report(members[index].position, "\(members[index].path).after", message)
            }
            if !members[index].after.contains(other.name) { members[index].after.append(other.name) }
        }
        members[index].specification.after = outside
        if outside.isEmpty { members[index].specification.ifNever = nil }
    }

    /// Refuses a second writer of a volume that a service has to itself, which would wait for that service forever.
    private func checkWriters(_ reader: inout DocumentReader) {
        for member in members where member.specification.service?.instances.allowsSeveral == false {
            for mount in member.specification.unsharedVolumes where mount.name != VolumeMount.home {
                let other = members.first { other in
                    other.name != member.name
                        && other.specification.volumes.contains { $0.name == mount.name && !$0.isReadOnly }
                }
                guard let other else { continue }
                reader.report(
                    member.position,
                    "\(member.path).volumes",
                    "'\(other.name)' writes the volume at \(mount.target) too; set `volumes.readOnly` in one of "
                        + "them, or add `shared: true` here if several writers are safe"
                )
            }
        }
    }

    /// Sorts the members topologically, and refuses a cycle.
    private mutating func sort(_ reader: inout DocumentReader) {
        var rest = members
        members = []
        while let next = rest.firstIndex(where: { member in !rest.contains { member.after.contains($0.name) } }) {
            members.append(rest.remove(at: next))
        }
        // Each remaining member depends on another of them, so following the dependencies leads into a cycle.
        var path: [Member] = Array(rest.prefix(1))
        while let last = path.last, let next = rest.first(where: { last.after.contains($0.name) }) {
            if let start = path.firstIndex(where: { $0.name == next.name }) {
                let cycle = (path[start...] + [next]).map(\.name).joined(separator: " after ")
                let message = "this is a cycle: \(cycle); remove one of these dependencies"
                return reader.report(last.position, "\(last.path).after", message)
            }
            path.append(next)
        }
    }
}
