package import ClusterModel

/// A user who has logged in at a provider, or whom an administrator has disabled or revoked.
package struct UserRecord: Sendable, Codable, Equatable {
    package var name: UserID
    /// Nil for a user who has only certificates.
    package var membership: LoginMembership?
    /// Agents refuse the certificates of a disabled user too.
    package var isDisabled = false
    /// The ID of the Unix user that the first login assigned; nobody else gets it.
    package var assignedUID: UInt32?
    /// The schedules and functions that were held when the user lost access; they are released when it comes back.
    package var heldSchedules: [JobID] = []
    /// When the identity was revoked; work from before is locked until the user is enabled; version 11.
    package var revoked: Timestamp?
    /// The record of a removed user only keeps that person out, and the name from being used again; version 11.
    package var isRemoved: Bool?

    package init(name: UserID) { self.name = name }

    /// Forgets all but the name, the Unix ID and who the person is at the provider.
    package mutating func markRemoved() {
        isRemoved = true
        heldSchedules = []
        membership?.email = ""
        membership?.groups = []
        membership?.accounts = []
        membership?.setup = nil
    }
}

/// A user's identity and groups at a login provider.
package struct LoginMembership: Sendable, Codable, Equatable {
    /// What became of the set-up job.
    package enum Setup: Sendable, Codable, Equatable {
        case pending
        case submitted(JobID)
        /// It is tried again at the next login.
        case refused(String)
    }

    /// The provider's `iss` claim.
    package var issuer: String
    /// The `sub` claim, which identifies the person together with the issuer.
    package var subject: String
    /// For administrators to read; it identifies nobody.
    package var email = ""
    /// The user's groups that had a mapping at the last login.
    package var groups: [String] = []
    /// The accounts that the user was added to because of them.
    package var accounts: [AccountID] = []
    package var created: Timestamp
    /// The last login.
    package var confirmed: Timestamp
    /// Whether the leader has found the last login too long ago.
    package var isLapsed = false
    /// Nil when the provider had no set-up job at the first login.
    package var setup: Setup?

    /// Creates the membership at a first login.
    package init(issuer: String, subject: String, time: Timestamp) {
        self.issuer = issuer
        self.subject = subject
        created = time
        confirmed = time
    }
}
