/// The place of a service or step in a stack, which is a group of services that one file describes.
///
/// A stack is identified by its owner and its name.
package struct StackMember: Sendable, Codable, Hashable {
    /// The maximum number of services and steps in a stack, which must fit into one Raft log entry.
    package static let countLimit = 64

    /// The name of the stack.
    package var stack: String
    /// The short name, which the stack's file and its other members use.
    package var name: String

    package init(stack: String, name: String) {
        self.stack = stack
        self.name = name
    }

    /// The name that a new service, step or volume gets in the cluster.
    ///
    /// A service that existed before its stack keeps its own name instead.
    package var scopedName: String { "\(stack)-\(name)" }
}
