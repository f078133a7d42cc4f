internal import CLinux
internal import Glibc
internal import Synchronization

/// The host identity of this process; inside a rootless agent's user namespace, getuid(2) always returns 0.
package struct Privileges: Sendable, Equatable {
    /// The namespace that an ordinary user's agent has entered.
    package enum Namespace: Sendable, Equatable {
        /// Only the user's own ID is mapped, to root.
        case singleID
        /// In addition to the user's own ID, the user's subordinate IDs (subuid(5)) are mapped to 1 and above.
        case subordinateIDs
    }

    /// The effective user ID on the machine.
    package let user: UInt32
    /// The effective group ID on the machine.
    package let group: UInt32
    /// The user namespace that the process has entered; nil if it is still in its original one.
    package internal(set) var namespace: Namespace?
    /// Why the process could not enter a user namespace.
    package internal(set) var namespaceProblem: String?

    static let state = Mutex(Privileges(user: geteuid(), group: getegid()))

    /// The privileges of this process.
    package static var current: Privileges { state.withLock { $0 } }

    /// Whether the host's root started the process.
    package var isRoot: Bool { user == 0 }

    /// Whether files can be given to any user and group.
    package var hasAllIDs: Bool { isRoot || namespace == .subordinateIDs }

    /// Whether a file with this owner is root's or this user's.
    ///
    /// In a user namespace root's files cannot be distinguished from other users' files, because all unmapped owners
    /// appear as the overflow ID. That ID is therefore trusted too.
    package func trusts(owner: UInt32) -> Bool {
        let overflowID: UInt32 = 65_534
        return owner == 0 || owner == geteuid() || namespace != nil && owner == overflowID
    }
}

extension ProgramCommand {
    /// The same command, run under the invoking user's real IDs instead of the user namespace's root.
    ///
    /// This is for programs that report their IDs to a server.
    package var asInvokingUser: ProgramCommand {
        let privileges = Privileges.current
        guard privileges.namespace != nil else { return self }
        var command = self
        command.program = ProcessRunner.find("unshare") ?? "/usr/bin/unshare"
        command.arguments =
            ["--map-user=\(privileges.user)", "--map-group=\(privileges.group)", "--", program] + arguments
        return command
    }
}
