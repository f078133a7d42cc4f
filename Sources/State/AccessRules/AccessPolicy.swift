package import JobModel
package import StateCore

/// A restriction that earlier releases lacked; an upgraded cluster has it only once an administrator enforces it.
package enum SecuritySetting: String, Sendable, Codable, CaseIterable {
    /// Refuses users' requests that another agent forwards to the leader without a signature.
    case unsignedActs
    /// Limits jobs to the allowed host paths.
    case paths
    /// Hides and isolates each user's work from other users with the submit role.
    case privacy

    /// The state format that all nodes must support before this setting can be changed.
    package var requiredVersion: Int {
        self == .privacy ? StateFeature.privacy.version : StateFeature.attributedCommands.version
    }

    /// The setting's name on the wire and in the audit log; the CLI calls `unsigned-acts` `signed-requests`.
    package var name: String {
        switch self {
        case .unsignedActs: "unsigned-acts"
        case .paths: "paths"
        case .privacy: "privacy"
        }
    }
}

/// The rules for Slurm and PBS scripts and other imported job files: where they run without an image.
package struct ScriptRules: Sendable, Codable, Equatable {
    /// The default image, or a folder with a root file system if it ends with a slash; nil for none.
    package var image: String?
    /// Whether jobs may use the node's own root file system in place of an image.
    package var runsOnNodes: Bool
    /// A setting of state format 11, which has no effect because scripts are always restored.
    package var restores: Bool?

    package init(image: String? = nil, runsOnNodes: Bool = false) {
        self.image = image
        self.runsOnNodes = runsOnNodes
    }
}

/// The security settings and allowlists of a cluster.
package struct AccessPolicy: Sendable, Codable, Equatable {
    /// The enforced settings in declaration order, except `privacy`, which release 0.4.0 could not decode.
    private var closedGates: [SecuritySetting] = []
    /// Whether `privacy` is enforced.
    @OmitEmpty private var isPrivate = false
    /// The allowed host paths, sorted by path and then by user.
    package private(set) var paths: [AllowedPath] = []
    /// The Unix user of each user name.
    package private(set) var accounts: [String: UnixUser] = [:]
    /// The nodes that may be Raft voters, sorted; empty if every node may.
    package private(set) var voters: [NodeID] = []
    @OmitEmpty private var addresses: [AllowedAddress] = []
    @OmitEmpty private var claims: [RouteClaim] = []
    /// The storage for `recordRetention`; nil, and so not encoded, until it is set.
    private var retention: Duration?
    /// The longer retention time that still applies after it was shortened.
    package private(set) var formerRetention: FormerRetention?
    /// The rules for batch scripts; nil until an administrator sets them.
    package private(set) var scripts: ScriptRules?

    /// The image rules, sorted by scope.
    @OmitEmpty var images: [ImageRule] = []
    /// The dataset with the advisories that images are scanned with; nil if they are not scanned.
    package internal(set) var advisories: DatasetID?
    /// The rules for user-owned nodes, sorted by user.
    @OmitEmpty var owners: [OwnerRule] = []
    /// The workspace templates, sorted by name.
    @OmitEmpty var templates: [WorkspaceTemplate] = []
    /// The storage for `requestRate`; nil until an administrator sets it.
    private var rate: Int?

    /// The maximum number of entries in each list.
    package static let entryLimit = 2048
    /// The maximum length of a path, in bytes.
    package static let pathLimit = 1024

    /// Creates a policy that enforces nothing, like the releases without security settings.
    package init() {}

    /// Whether a security setting is enforced.
    package func isEnforced(_ setting: SecuritySetting) -> Bool {
        setting == .privacy ? isPrivate : closedGates.contains(setting)
    }

    /// The rate limit per user and agent while `privacy` is enforced, in requests per second.
    package var requestRate: Int { rate ?? 100 }

    /// Relaxes `privacy` because a node has joined that cannot enforce it.
    package mutating func relaxPrivacy() { isPrivate = false }

    /// The Unix user that a user is mapped to.
    package func unixUser(of user: UserID) -> UnixUser? { accounts[user.rawValue] }

    /// The addresses to which users may forward ports, oldest first.
    package var allowedAddresses: [AllowedAddress] { addresses }

    /// The host names and ports that users may claim, the oldest first.
    package var routeClaims: [RouteClaim] { claims }

    /// How long audit entries and usage records are kept.
    package var recordRetention: Duration { retention ?? .seconds(400 * 86400) }

    /// The retention time by which records are deleted now.
    package func effectiveRetention(at time: Timestamp) -> Duration {
        formerRetention.flatMap { time < $0.until ? $0.length : nil } ?? recordRetention
    }

    /// Delays the effect of a retention time that is shorter than `length`.
    package mutating func keepRecords(for length: Duration, until end: Timestamp) {
        formerRetention = length > recordRetention ? FormerRetention(length: length, until: end) : nil
    }

    /// Whether administrators allow a node to be a Raft voter.
    package func mayVote(_ node: NodeID) -> Bool { voters.isEmpty || voters.contains(node) }

    /// The part of the policy that a user-owned node needs to run the jobs of these users.
    package func restricted(to users: Set<UserID>) -> AccessPolicy {
        var policy = AccessPolicy()
        policy.closedGates = closedGates
        policy.isPrivate = isPrivate
        policy.rate = rate
        policy.scripts = scripts
        policy.images = images
        policy.paths = paths.filter { $0.user.map(users.contains) ?? true }
        policy.accounts = accounts.filter { users.contains(UserID(rawValue: $0.key)) }
        policy.owners = owners.filter { $0.user.map(users.contains) ?? true }
        return policy
    }

    /// Applies a command, or refuses it and changes nothing.
    package mutating func apply(_ command: AccessCommand, audit: inout AuditLog) throws(Refusal) -> Acceptance {
        switch command {
        case .setGates(let settings, let closed, let user, let time, let startsPrivate):
            for setting in settings where isEnforced(setting) != closed {
                audit.add(
                    "Security setting \(setting.name) is \(closed ? "enforced" : "relaxed").",
                    by: user?.rawValue ?? "leader",
                    at: time
                )
            }
            let enforced = SecuritySetting.allCases.filter { settings.contains($0) ? closed : isEnforced($0) }
            closedGates = enforced.filter { $0 != .privacy }
            isPrivate = enforced.contains(.privacy) || startsPrivate == true
        case .setOwnerRule(let rule, let isAllowed, let by, let time):
            audit.add(try set(rule, isAllowed: isAllowed), by: by.rawValue, at: time)
        case .setImageRule(let rule, let by, let time):
            audit.add(try set(rule), by: by.rawValue, at: time)
        case .setAdvisories(let name, let by, let time): audit.add(setAdvisories(name), by: by.rawValue, at: time)
        case .removeImageRule(let scope, let by, let time):
            audit.add(try removeImageRule(scope), by: by.rawValue, at: time)
        case .setWorkspaceTemplate(let template, let by, let time):
            audit.add(try store(template), by: by.rawValue, at: time)
        case .removeWorkspaceTemplate(let name, let by, let time):
            audit.add(try removeTemplate(name), by: by.rawValue, at: time)
        case .setRequestRate(let perSecond, let by, let time):
            guard (1...1_000_000).contains(perSecond) else {
                throw Refusal(.invalid, "The rate is 1 to 1000000 requests per second.")
            }
            rate = perSecond
            audit.add("Each user may make \(perSecond) requests per second.", by: by.rawValue, at: time)
        case .allowPath(let allowed, let by, let time):
            audit.add(try allow(allowed), by: by.rawValue, at: time)
        case .withdrawPath(let path, let user, let by, let time):
            audit.add(try withdraw(path, from: user), by: by.rawValue, at: time)
        case .setAccount(let account, let user, let by, let time):
            audit.add(try set(account, of: user), by: by.rawValue, at: time)
        case .setAddress(let address, let isOpen, let by, let time):
            audit.add(try set(address, isOpen: isOpen), by: by.rawValue, at: time)
        case .setClaim(let claim, let isAllowed, let by, let time):
            audit.add(try set(claim, isAllowed: isAllowed), by: by.rawValue, at: time)
        case .setScripts(let rules, let by, let time):
            scripts = rules == ScriptRules() ? nil : rules
            let image = rules.image.map { "The default image is \($0)" } ?? "There is no default image"
            audit.add(
                "\(image); jobs may \(rules.runsOnNodes ? "" : "not ")use the nodes' own programs."
                    + (rules.restores == true ? " Batch scripts recover from their checkpoints." : ""),
                by: by.rawValue,
                at: time
            )
        case .setRecordRetention(let length, let by, let time):
            guard (.seconds(86400) ... .seconds(10950 * 86400)).contains(length) else {
                throw Refusal(.invalid, "Give a retention time from 1d to 10950d, which is 30 years.")
            }
            retention = length
            audit.add("Audit entries and usage records are kept for \(length.text).", by: by.rawValue, at: time)
        case .allowVoters(let nodes, let by, let time):
            voters = Set(nodes).sorted()
            let who = voters.isEmpty ? "Any node" : "Only " + voters.map(\.rawValue).joined(separator: ", ")
            audit.add("\(who) may vote.", by: by.rawValue, at: time)
        }
        return Acceptance()
    }

    // MARK: Changes; each returns its message for the audit log

    private mutating func set(_ claim: RouteClaim, isAllowed: Bool) throws(Refusal) -> String {
        try claim.check()
        let others = routeClaims.filter { $0 != claim }
        let userName = Self.name(claim.user)
        guard isAllowed else {
            guard others.count < routeClaims.count else {
                throw Refusal(.notFound, "The list has no \(claim) for \(userName); `godwit access show` has the list.")
            }
            claims = others
            return "Services of \(userName) may no longer claim \(claim)."
        }
        guard others.count < Self.entryLimit else {
            throw Refusal(
                .exhausted,
                "\(Self.entryLimit) hosts and ports are allowed already; use *.DOMAIN or a range."
            )
        }
        claims = others + [claim]
        return "Services of \(userName) may claim \(claim)."
    }

    private mutating func allow(_ entry: AllowedPath) throws(Refusal) -> String {
        let path = NodePath(entry.path)
        let bytes = entry.path.utf8
        guard bytes.first == UInt8(ascii: "/"), path.hasNoDotComponents, bytes.count <= Self.pathLimit,
            bytes.allSatisfy({ $0 >= 0x20 })
        else {
            throw Refusal(
                .invalid,
                "Give an absolute path of at most \(Self.pathLimit) bytes, without '.', '..' or control characters."
            )
        }
        let others = paths.filter { $0.user != entry.user || NodePath($0.path) != path }
        guard others.count < Self.entryLimit else {
            throw Refusal(.exhausted, "\(Self.entryLimit) paths are allowed already; allow a folder above several.")
        }
        paths = others + [AllowedPath(path.text, isWritable: entry.isWritable, user: entry.user)]
        paths.sort { ($0.path, $0.user?.rawValue ?? "") < ($1.path, $1.user?.rawValue ?? "") }
        return "Jobs of \(Self.name(entry.user)) may \(entry.isWritable ? "read and write" : "read") \(path.text)."
    }

    private mutating func withdraw(_ path: String, from user: UserID?) throws(Refusal) -> String {
        guard let index = paths.firstIndex(where: { $0.user == user && NodePath($0.path) == NodePath(path) }) else {
            throw Refusal(.notFound, "\(path) is not listed for \(Self.name(user)); `godwit access show` has the list.")
        }
        return "Path \(paths.remove(at: index).path) is no longer listed for \(Self.name(user))."
    }

    private mutating func set(_ account: UnixUser?, of user: UserID) throws(Refusal) -> String {
        guard let account else {
            guard accounts.removeValue(forKey: user.rawValue) != nil else {
                throw Refusal(.notFound, "User \(user) has no Unix user; `godwit access show` has the list.")
            }
            return "User \(user) is no longer mapped to a Unix user."
        }
        guard account.isValid else {
            throw Refusal(
                .invalid,
                "A Unix user has IDs up to \(Int32.max), and at most \(UnixUser.groupLimit) supplementary groups."
            )
        }
        guard accounts.count < Self.entryLimit || self.unixUser(of: user) != nil else {
            throw Refusal(.exhausted, "\(Self.entryLimit) users have Unix users already; remove one first.")
        }
        accounts[user.rawValue] = account
        let groups = account.groups.map { ", group \($0)" }.joined()
        return "User \(user) is mapped to the Unix user \(account)\(groups)."
    }

    private mutating func set(_ address: AllowedAddress, isOpen: Bool) throws(Refusal) -> String {
        let others = allowedAddresses.filter { $0 != address }
        guard isOpen || others.count < allowedAddresses.count else {
            throw Refusal(.notFound, "\(address) is not listed; `godwit access show` has the list.")
        }
        guard others.count < Self.entryLimit else {
            throw Refusal(
                .exhausted,
                "\(Self.entryLimit) addresses are open already; open a network in place of several."
            )
        }
        addresses = others + (isOpen ? [address] : [])
        return "Users may \(isOpen ? "" : "no longer ")forward to \(address)."
    }

    private static func name(_ user: UserID?) -> String { user?.rawValue ?? "all users" }
}
