import JobModel

// Bindings, which read a job file key into a `JobSpecification` and write it back.
extension JobKey {
    typealias Parser = JobSpecificationParser

    struct Binding: Sendable {
        /// Reads the key from its enclosing mapping; this is also called if the key is missing.
        let read: @Sendable (inout Parser, DocumentMapping) -> Void
        /// Writes the key's value; nil leaves the key out.
        let write: @Sendable (JobSpecification) -> DocumentNode?
    }

    /// Binds a key that is required, or whose absence has a meaning, to its own reader and writer.
    func custom(
        read: @escaping @Sendable (inout Parser, DocumentMapping) -> Void,
        write: @escaping @Sendable (JobSpecification) -> DocumentNode?
    ) -> JobKey {
        with { $0.binding = Binding(read: read, write: write) }
    }

    /// Declares a validation step that spans several keys; `name` determines its position in ``readOrder``.
    static func check(_ name: String, _ body: @escaping @Sendable (inout Parser, DocumentMapping) -> Void) -> JobKey {
        JobKey(name, "").custom(read: body) { _ in nil }
    }

    /// Binds the key to a field; the key is written only if the field differs from its default or `writtenIf` is true.
    func field<Value: Equatable & Sendable>(
        _ field: any WritableKeyPath<JobSpecification, Value> & Sendable,
        writtenIf isWritten: @escaping @Sendable (JobSpecification) -> Bool = { _ in false },
        read: @escaping @Sendable (inout Parser, DocumentNode) -> Value,
        write: @escaping @Sendable (Value) -> DocumentNode?
    ) -> JobKey {
        custom { [name] parser, mapping in
            guard let node = mapping[name] else { return }
            let value = read(&parser, node)
            parser.job[keyPath: field] = value
        } write: { job in
            let value = job[keyPath: field]
            return value != Parser.defaults[keyPath: field] || isWritten(job) ? write(value) : nil
        }
    }

    func field<Value: Equatable & Sendable>(
        _ field: any WritableKeyPath<JobSpecification, Value> & Sendable,
        _ format: ValueFormat<Value>,
        writtenIf isWritten: @escaping @Sendable (JobSpecification) -> Bool = { _ in false }
    ) -> JobKey {
        self.field(
            field,
            writtenIf: isWritten,
            read: { [path] in format.read(&$0, $1, path) ?? Parser.defaults[keyPath: field] },
            write: format.write
        )
    }

    func optionalField<Value: Equatable & Sendable>(
        _ field: any WritableKeyPath<JobSpecification, Value?> & Sendable,
        _ format: ValueFormat<Value>
    ) -> JobKey {
        self.field(field, read: { [path] in format.read(&$0, $1, path) }, write: { $0.flatMap(format.write) })
    }

    /// Binds a key that has no field of its own to an entry in `JobSpecification.extraKeys`.
    ///
    /// The entry also records the state version that the key needs, and whether its value is hidden from other users.
    func extra(since version: Int, isPrivate: Bool = false, _ format: ValueFormat<String>) -> JobKey {
        (isPrivate ? self.private() : self).custom { [name, path] parser, mapping in
            guard let node = mapping[name], let text = format.read(&parser, node, path) else { return }
            parser.job.extraKeys[path] = ExtraKey(text, version: version, isPrivate: isPrivate)
        } write: { [path] job in
            job.extraKeys[path].flatMap { format.write($0.text) }
        }
    }

    /// The last part of the path.
    var name: String { String(path.split(separator: ".").last ?? "") }

    private var topLevelName: String { String(path.prefix { $0 != "." }) }
}

// MARK: Order

// These lists fix the order that users see. Unlisted keys come last, so no key is ever dropped.
extension JobKey {
    /// A top-level key and its bindings: either its own, or one for each nested key.
    struct Section {
        let name: String
        let isMapping: Bool
        var bindings: [(name: String, binding: Binding)] = []
    }

    /// The order in which keys are read and their problems reported.
    ///
    /// A key's reader may depend on earlier keys.
    static let readOrder = sections(
        """
        function service name image command arguments env workingDirectory user mounts volumes sharedFolders files secrets envFile expandCommand output \
        pull registryLogin checkFiles hostname attended capabilities stop logFile ulimits resources network nodes launch \
        objective kind \
        policy maxOverprogress weight account queue reservation priority timeLimit retries array schedule after \
        ifNever checkAddress notify checkpoint checkpoint.otherSite labels constraints.site constraints.node \
        constraints spread onPartition port instances restart health liveness route update sleep checkService build
        """
    )

    static let writeOrder = sections(
        """
        name function service kind build image command arguments env workingDirectory user mounts volumes sharedFolders hostname attended \
        capabilities stop logFile ulimits files envFile expandCommand secrets output pull registryLogin init sidecars \
        resources network objective \
        nodes launch exclusive hostNetwork devices nestedContainers port instances health liveness route update sleep array \
        schedule after ifNever account queue reservation priority timeLimit notify policy maxOverprogress weight \
        retries checkpoint labels constraints spread onPartition
        """
    )

    /// All top-level keys: first those that `order` names, separated by spaces, then the others.
    package static func topLevelNames(startingWith order: String) -> [String] {
        sections(order).map(\.name).filter { name in all.contains { $0.topLevelName == name } }
    }

    private static func sections(_ order: String) -> [Section] {
        let names = order.split(separator: " ").map(String.init)
        let ranked = declarations.map { key in
            (key: key, rank: names.firstIndex(of: key.path) ?? names.firstIndex(of: key.topLevelName) ?? names.count)
        }
        var sections: [Section] = []
        for (key, _) in ranked.sorted(by: { $0.rank < $1.rank }) {
            guard let binding = key.binding else { continue }
            let index = sections.firstIndex { $0.name == key.topLevelName } ?? sections.count
            if index == sections.count {
                sections.append(Section(name: key.topLevelName, isMapping: key.path != key.topLevelName))
            }
            sections[index].bindings.append((key.name, binding))
        }
        return sections
    }
}
