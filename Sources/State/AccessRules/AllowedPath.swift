package import JobModel

/// A host file or folder that jobs may use, including everything below it.
package struct AllowedPath: Sendable, Codable, Hashable {
    /// The absolute path, without `.`, `..` or redundant slashes.
    package let path: String
    /// Whether a job may mount it for writing.
    package let isWritable: Bool
    /// The user whose jobs may use it; nil means every user who has a Unix user.
    package let user: UserID?

    /// Creates an entry without validating it; `AccessPolicy` validates it when it is added.
    package init(_ path: String, isWritable: Bool = false, user: UserID? = nil) {
        self.path = path
        self.isWritable = isWritable
        self.user = user
    }
}

/// A path that is compared as the kernel compares it: component by component and byte by byte.
///
/// `String` would treat two Unicode spellings of a letter as equal, and miss a slash that has a combining accent.
package struct NodePath: Sendable, Equatable {
    /// The path's components.
    package var components: [[UInt8]]

    /// Splits a path into its components.
    package init(_ path: String) { components = path.utf8.split(separator: UInt8(ascii: "/")).map(Array.init) }

    /// Whether the other path equals this one or is below it, without following symbolic links.
    package func contains(_ other: NodePath) -> Bool {
        other.hasNoDotComponents && other.components.starts(with: components)
    }

    /// Whether one of the two contains the other.
    package func overlaps(_ other: NodePath) -> Bool { contains(other) || other.contains(self) }

    /// The absolute path, without redundant slashes.
    package var text: String { "/" + String(decoding: Array(components.joined(separator: "/".utf8)), as: UTF8.self) }

    var hasNoDotComponents: Bool { !components.contains { $0.elementsEqual(".".utf8) || $0.elementsEqual("..".utf8) } }
}
