import LinuxSystem
import Logging
import Replication

/// The copies of the whole state that were kept for the administrator, and that a demotion does not erase.
struct OldStateCopies: Sendable {
    private static let checkInterval = Duration.seconds(60)

    /// The folder of the agent's state.
    let folder: String

    var paths: [String] {
        // The copy from before a rejoin holds only a view.
        Self.entries(of: folder, startingWith: "state.before-").filter { !$0.hasSuffix("/state.before-rejoin") }
            + Self.entries(of: "\(folder)/state", startingWith: "records.sqlite.old")
    }

    /// Warns about the copies when this node starts as a worker or becomes one; runs until it is cancelled.
    func watch(_ replica: Replica, logger: Logger) async {
        var hadView = false
        repeat {
            let hasView = await replica.isView
            if hasView, !hadView { warn(logger) }
            hadView = hasView
            try? await Task.sleep(for: Self.checkInterval)
        } while !Task.isCancelled
    }

    private func warn(_ logger: Logger) {
        let list = paths.joined(separator: ", ")
        guard !list.isEmpty else { return }
        let remedy = "delete them: they may hold other nodes' jobs, and a worker does not use them"
        logger.warning("state.copies.found", metadata: ["paths": "\(list)", "remedy": "\(remedy)"])
    }

    private static func entries(of folder: String, startingWith prefix: String) -> [String] {
        let names = (try? FileSystem.list(folder)) ?? []
        return names.filter { $0.hasPrefix(prefix) }.sorted().map { "\(folder)/\($0)" }
    }
}
