package import ClusterModel

/// A user who has logged in at a provider, or whom an administrator has disabled or revoked.
package struct UserRecord: Sendable, Codable, Equatable {
    package var name: UserID
    /// The user's identity at a login provider; nil for a user who has only certificates.
    package var membership: LoginMembership?
    /// Whether the user is disabled, in which case agents refuse the user's certificates as well as keys.
    package var isDisabled = false
    /// The Unix UID that was assigned at the first login, which is never given to another user.
    package var assignedUID: UInt32?
    /// The schedules and functions that were held when the user lost access.
    ///
    /// They are released when access is restored.
    package var heldSchedules: [JobID] = []
    /// When the user's identity was revoked.
    ///
    /// Jobs submitted before then are locked until the user is enabled again.
    package var revoked: Timestamp?
    /// Whether the user was removed.
    ///
    /// The record remains only to block that person's logins and to reserve the name.
    @OmitEmpty package var isRemoved = false

    package init(name: UserID) { self.name = name }

    /// Erases the user's personal data, except for the name, the Unix UID and the identity at the login provider.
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
    /// The status of the set-up job that runs after the first login.
    package enum Setup: Sendable, Codable, Equatable {
        case pending
        case submitted(JobID)
        /// The job was refused, and is submitted again at the next login.
        case refused(String)
    }

    /// The provider's `iss` claim.
    package var issuer: String
    /// The `sub` claim, which identifies the person together with the issuer.
    package var subject: String
    /// The email address, which is shown to administrators and never used for identification.
    package var email = ""
    /// The user's groups that had a mapping at the last login.
    package var groups: [String] = []
    /// The accounts that the user was added to because of those groups.
    package var accounts: [AccountID] = []
    package var created: Timestamp
    /// The last login.
    package var confirmed: Timestamp
    /// Whether the membership has expired because the user has not logged in for too long.
    package var isLapsed = false
    /// The status of the set-up job; nil if the provider had no such job at the first login.
    package var setup: Setup?

    /// Creates the membership at a first login.
    package init(issuer: String, subject: String, time: Timestamp) {
        self.issuer = issuer
        self.subject = subject
        created = time
        confirmed = time
    }
}
