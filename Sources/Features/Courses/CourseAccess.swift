import ClusterState
import CourseRules
import JobModel
import Peers
import TLS
import Transport

/// A course, and what the caller may do in it.
struct CourseAccess {
    let account: ShareAccount
    /// The exercises and lessons, which are empty until a teacher sets them.
    let course: Course
    /// Whether the caller may change the course and stop its work.
    let mayTeach: Bool
    /// The caller, if that is a student who may see nobody else.
    private let student: UserID?

    /// Returns nil unless the account is a course that the caller teaches, attends or may audit.
    ///
    /// This does not depend on the setting `privacy`, because progress is never public.
    init?(to account: ShareAccount, in state: ClusterState, for call: RPCCall) {
        let viewer = call.viewer
        let isTeacher = account.isTaught(by: viewer.user)
        let seesAll = isTeacher || viewer.seesAll
        guard account.teachers != nil, seesAll || viewer.user.map(account.members.contains) == true else { return nil }
        self.account = account
        course = state[CourseTable.self][account.name] ?? Course(account: account.name)
        mayTeach = call.peer.right == .admin || isTeacher && call.peer.right?.satisfies(.submit) == true
        student = seesAll ? nil : viewer.user
    }

    /// Finds a course; one that is hidden from the caller gives the same error as a missing one.
    init(named name: String, in state: ClusterState, for call: RPCCall) throws {
        guard let account = state.shares.account(AccountID(rawValue: name)),
            let access = Self(to: account, in: state, for: call)
        else {
            throw RPCFailure(
                .notFound,
                "you have no course \(quoted(name)); `godwit course list` shows yours, and an administrator makes one "
                    + "with `godwit account set NAME --add-teacher USER`"
            )
        }
        self = access
    }

    func requireTeacher() throws {
        guard !mayTeach else { return }
        throw RPCFailure(.forbidden, "only a teacher of course '\(account.name)' or an administrator may do that")
    }

    /// The one user that a request is limited to: the one that it names, or a student who asks; nil for all.
    func selectedUser(_ name: String) throws -> UserID? {
        guard !name.isEmpty else { return student }
        let user = UserID(rawValue: name)
        guard student == nil || student == user else {
            throw RPCFailure(.forbidden, "a student sees only their own progress and seats; name no other student")
        }
        guard users.contains(user) else {
            let remedy = "`godwit course progress \(account.name)` shows all"
            throw RPCFailure(.notFound, "course '\(account.name)' has no student \(quoted(name)); \(remedy)")
        }
        return user
    }

    /// Everybody who may have work in the account without being an administrator.
    var users: [UserID] { account.members + account.formerMembers }

    /// The work that one user, or everybody, has left running.
    func runningWork(of user: UserID?, in state: ClusterState) -> [JobRecord] {
        state.runningWork(in: account.name, of: Set(user.map { [$0] } ?? users))
    }
}
