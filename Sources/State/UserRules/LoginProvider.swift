package import ClusterModel
package import ShareRules
import StateCore

/// The role, account and quota that the members of one group at a login provider receive.
package struct GroupMapping: Sendable, Codable, Equatable {
    /// The user attribute to match instead of the groups claim.
    package enum Kind: String, Sendable, Codable {
        /// A verified email address.
        case email
        /// The domain of a verified email address, without its subdomains.
        case domain
        /// The `sub` claim.
        case subject

        /// The name of the mapping for a value, such as `domain:example.org`.
        package func group(_ value: String) -> String {
            // Only ASCII is folded, because the lower case of some other letters is an ASCII letter.
            "\(rawValue):" + value.map { self != .subject && $0.isASCII ? $0.lowercased() : String($0) }.joined()
        }
    }

    /// A value of the provider's groups claim, which must match exactly, or else the name that ``kind`` gives.
    package var group: String
    /// Nil if the mapping matches the groups claim.
    package var kind: Kind?
    package var role: UserRole
    /// Members of the group are members of this account.
    package var account: AccountID?
    /// If set, the first login creates a personal account with this quota.
    package var quota: Quota?
    /// The primary GID of each member's Unix user; nil makes it equal to the UID.
    package var unixGroup: UInt32?

    /// Grants only a role.
    package init(group: String, role: UserRole) {
        self.group = group
        self.role = role
    }
}

/// An OpenID Connect provider at which users log in.
package struct LoginProvider: Sendable, Codable, Equatable {
    /// The job that runs after a user's first login.
    package struct SetupJob: Sendable, Codable, Equatable {
        /// The job file.
        package var text: String
        /// The administrator in whose name the job is submitted.
        package var owner: UserID

        package init(text: String, owner: UserID) {
            self.text = text
            self.owner = owner
        }
    }

    /// A reference to one of an administrator's stored secrets.
    package struct ClientSecret: Sendable, Codable, Equatable {
        /// The secret's name.
        package var name: String
        package var owner: UserID

        package init(name: String, owner: UserID) {
            self.name = name
            self.owner = owner
        }
    }

    /// The provider's name, which is the suffix of its users' names.
    package var name: String
    /// The issuer, which must exactly match the `iss` claim of ID tokens.
    package var issuer: String
    /// The cluster's name at the provider, and the audience of ID tokens.
    package var clientID: String
    /// Nil for a public client.
    package var clientSecret: ClientSecret?
    /// The scopes that are requested in addition to `openid`.
    package var scopes = ["profile", "email"]
    /// The CAs for the provider's HTTPS certificate, in PEM; nil uses the system's trust store.
    package var authorities: String?
    /// Whether ID tokens without a nonce are accepted, which the OAuth device flow requires.
    package var allowsDeviceFlow = true
    /// The loopback port that the provider allows in a redirect address; 0 when it allows any.
    package var redirectPort = 0
    /// Whether the redirect address has `localhost` in place of `127.0.0.1`.
    @OmitEmpty package var redirectsToLocalhost = false
    /// Whether groups are read from the userinfo endpoint instead of the ID token.
    package var usesUserinfo = false
    /// The claim that lists a person's groups.
    package var groupsClaim = "groups"
    /// The claim from which a new user's name is made.
    package var nameClaim = "preferred_username"
    package var loginLifetime = Duration.seconds(12 * 3600)
    /// How long after a user's last login the membership lapses.
    package var membershipLifetime = Duration.seconds(30 * 86_400)
    /// The range of Unix UIDs for new users; nil assigns no UID.
    package var unixUsers: ClosedRange<UInt32>?
    /// The claim that holds the UID, which must be within ``unixUsers``; nil assigns the next free UID.
    package var uidClaim: String?
    package var setupJob: SetupJob?
    /// The group mappings, oldest first.
    ///
    /// If several matching mappings set a quota or a Unix group, the first one wins.
    package var mappings: [GroupMapping] = []

    /// Creates a provider without group mappings, through which nobody can log in yet.
    package init(name: String, issuer: String, clientID: String) {
        self.name = name
        self.issuer = issuer
        self.clientID = clientID
    }

    var requiredVersion: Int {
        clientSecret != nil || redirectsToLocalhost || mappings.contains { $0.kind != nil || $0.role == .call }
            ? 11 : 10
    }

    /// The names of the mappings that match a user.
    ///
    /// A value in the groups claim never matches an email, domain or subject mapping, even one with the same name.
    package func mappedGroups(subject: String, verifiedEmail: String?, groups: [String]) -> [String] {
        var values: [GroupMapping.Kind: String] = [.subject: subject]
        let parts = (verifiedEmail ?? "").utf8.split(separator: UInt8(ascii: "@"), omittingEmptySubsequences: false)
        if parts.count == 2 {
            values[.email] = verifiedEmail
            values[.domain] = String(decoding: parts[1], as: UTF8.self)
        }
        let personal = values.map { $0.key.group($0.value) }
        return mappings.filter { mapping in
            (mapping.kind == nil ? groups : personal).contains { $0.utf8.elementsEqual(mapping.group.utf8) }
        }.map(\.group)
    }

    /// The mappings that apply to a member of these groups.
    package func mappings(of groups: [String]) -> [GroupMapping] {
        // Compares bytes, because `String` treats canonically equivalent names as equal and a provider does not.
        mappings.filter { mapping in groups.contains { $0.utf8.elementsEqual(mapping.group.utf8) } }
    }

    /// The candidate user names, in order of preference, derived from the person's name at the provider.
    package func userNames(for preferredName: String) -> some Sequence<UserID> {
        let components = preferredName.lowercased().prefix { $0 != "@" }.split {
            !($0.isASCII && ($0.isLetter || $0.isNumber))
        }
        let base = components.joined(separator: "-").prefix(24).split(separator: "-").joined(separator: "-")
        return (1...UserTable.userLimit).lazy.map { [name] number in
            UserID(rawValue: "\(base.isEmpty ? "user" : base)\(number == 1 ? "" : String(number))-\(name)")
        }
    }

    func check() throws(Refusal) {
        try require(isDNSLabel(name) && name.count <= 16, "The name of a provider has 1 to 16 of a-z, 0-9 and -.")
        try require(!issuer.isEmpty && !clientID.isEmpty, "A provider needs --issuer and --client-id.")
        let texts = [issuer, clientID, groupsClaim, nameClaim, uidClaim ?? "-"] + scopes + mappings.map(\.group)
        try require(
            texts.allSatisfy { (1...512).contains($0.utf8.count) && isPrintable($0) },
            "An issuer, client ID, scope, claim or group has 1 to 512 bytes, and no control characters."
        )
        try require(scopes.count <= 32 && mappings.count <= 256, "A provider has at most 32 scopes and 256 mappings.")
        try require((0...65535).contains(redirectPort), "The redirect port is 1 to 65535, or 0 for any.")
        try require(
            (authorities?.utf8.count ?? 0) <= 16 << 10 && (setupJob?.text.utf8.count ?? 0) <= 16 << 10,
            "The CA file and the set-up job have at most 16 KiB each."
        )
        try require((.seconds(1) ... .seconds(7 * 86_400)).contains(loginLifetime), "A login lasts 1s to 7d.")
        try require(
            (.seconds(1)...UserKey.lifetimeLimit).contains(membershipLifetime),
            "A membership lasts 1s to 366d."
        )
        let numbers = [unixUsers?.lowerBound, unixUsers?.upperBound].compactMap(\.self)
        try require(
            numbers.allSatisfy { (1000...UInt32(Int32.max)).contains($0) },
            "The IDs of Unix users are 1000 to \(Int32.max)."
        )
        try require(uidClaim == nil || unixUsers != nil, "--uid-claim needs --unix-users, the IDs that it may name.")
        try require(
            mappings.compactMap(\.unixGroup).allSatisfy { (1...UInt32(Int32.max)).contains($0) },
            "The ID of a Unix group is 1 to \(Int32.max)."
        )
    }
}

func require(_ condition: Bool, _ message: @autoclosure () -> String) throws(Refusal) {
    guard condition else { throw Refusal(.invalid, message()) }
}

func isPrintable(_ text: String) -> Bool { !text.unicodeScalars.contains(where: \.isControl) }
