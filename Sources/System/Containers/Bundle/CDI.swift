internal import JobModel

/// The fields that Godwit uses from a Container Device Interface (CDI) specification.
///
/// See tags.cncf.io/container-device-interface, version 0.5 and later.
struct CDI {
    struct Edits {
        var env: [String]
        var deviceNodes: [(path: String, hostPath: String?)]
        var mounts: [(hostPath: String, containerPath: String, options: [String]?)]
        var hooks: [(hookName: String, path: String, args: [String]?, env: [String]?, timeout: Int?)]
        var additionalGids: [UInt32]

        fileprivate init(_ node: DocumentNode) throws {
            env = try node["env"]?.texts() ?? []
            deviceNodes = try node.each("deviceNodes") { (try $0.text("path"), try $0["hostPath"]?.text()) }
            mounts = try node.each("mounts") {
                (try $0.text("hostPath"), try $0.text("containerPath"), try $0["options"]?.texts())
            }
            hooks = try node.each("hooks") {
                try (
                    $0.text("hookName"), $0.text("path"), $0["args"]?.texts(), $0["env"]?.texts(),
                    $0["timeout"]?.number()
                )
            }
            additionalGids = try node.each("additionalGids") { try $0.number() }
        }
    }

    /// A required field is missing or has the wrong type.
    struct Malformed: Error {}

    var kind: String
    var devices: [(name: String, containerEdits: Edits)]
    var containerEdits: Edits?

    init(_ document: DocumentNode) throws {
        kind = try document.text("kind")
        devices = try document.each("devices") { device in
            guard let edits = device["containerEdits"] else { throw Malformed() }
            return (try device.text("name"), try Edits(edits))
        }
        containerEdits = try document["containerEdits"].map(Edits.init)
    }
}

extension DocumentNode {
    /// The value of a mapping's key; nil if it is missing or null.
    fileprivate subscript(key: String) -> DocumentNode? {
        guard case .mapping(let pairs) = content, let value = pairs.first(where: { $0.key.text == key })?.value else {
            return nil
        }
        if case .scalar(let text, isQuoted: false) = value.content, ["", "~", "null"].contains(text) { return nil }
        return value
    }

    fileprivate func text() throws -> String {
        guard case .scalar(let text, _) = content else { throw CDI.Malformed() }
        return text
    }

    fileprivate func text(_ key: String) throws -> String {
        guard let value = self[key] else { throw CDI.Malformed() }
        return try value.text()
    }

    fileprivate func number<Value: FixedWidthInteger>() throws -> Value {
        guard let value = Value(try text()) else { throw CDI.Malformed() }
        return value
    }

    fileprivate func texts() throws -> [String] { try elements().map { try $0.text() } }

    fileprivate func each<Value>(_ key: String, _ read: (DocumentNode) throws -> Value) throws -> [Value] {
        try self[key]?.elements().map(read) ?? []
    }

    private func elements() throws -> [DocumentNode] {
        guard case .sequence(let elements) = content else { throw CDI.Malformed() }
        return elements
    }
}
