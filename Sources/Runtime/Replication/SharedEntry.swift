import ClusterState
import Storage

/// A log entry with several commands, each of which is accepted or refused separately.
///
/// Layout: the byte 3, then each ``LoggedCommand`` prefixed with its length as two big-endian bytes.
enum SharedEntry {
    private static let version: UInt8 = 3
    /// The maximum size of a shared entry.
    ///
    /// A longer command gets an entry of its own.
    private static let byteLimit = 32 << 10

    /// Packs neighbouring commands into as few entries as the limit allows.
    static func pack(_ commands: [[UInt8]]) -> [[UInt8]] {
        var entries = [[UInt8]]()
        var rest = commands[...]
        while let first = rest.first {
            var byteCount = 1
            let fitting = rest.prefix { command in
                byteCount += 2 + command.count
                return byteCount <= byteLimit
            }
            rest = rest.dropFirst(max(1, fitting.count))
            var entry = [version]
            for command in fitting { entry += [UInt8(command.count >> 8), UInt8(command.count & 0xff)] + command }
            entries.append(fitting.count > 1 ? entry : first)
        }
        return entries
    }

    /// The commands of an entry, shared or not.
    static func commands(in entry: [UInt8], with features: StateExtension) throws -> [LoggedCommand] {
        guard entry.first == version else { return [try LoggedCommand(decoding: entry, with: features)] }
        var commands = [LoggedCommand]()
        var rest = entry.dropFirst()
        while !rest.isEmpty {
            let length = rest.prefix(2).reduce(0) { $0 << 8 | Int($1) }
            guard rest.count >= 2 + length else {
                throw StorageError(.damaged, "The replicated log holds an entry of several commands that is damaged.")
            }
            commands.append(try LoggedCommand(decoding: Array(rest.dropFirst(2).prefix(length)), with: features))
            rest = rest.dropFirst(2 + length)
        }
        return commands
    }
}
