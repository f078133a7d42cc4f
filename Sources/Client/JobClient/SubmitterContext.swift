package import Reports

/// The submitting user's identity, environment and files.
package struct SubmitterContext: Sendable {
    /// As `uid:gid`; a converted script runs as this user.
    package var user: String
    /// The login name.
    package var userName: String
    /// The name of the submitter's machine.
    package var host = ""
    /// The submitter's working directory, absolute; nil stands for the document's folder.
    package var folder: String?
    /// The umask with which a converted script runs.
    package var umask = 0o022
    /// The value of an environment variable.
    package var environment: @Sendable (String) -> String? = { _ in nil }
    /// The names of all environment variables.
    package var environmentNames: [String] = []
    /// The time zone of a deadline that names none.
    package var calendar = LocalCalendar.utc
    /// The submission's only access to files.
    package var files: any SubmitterFiles

    package init(user: String, userName: String, files: any SubmitterFiles) {
        self.user = user
        self.userName = userName
        self.files = files
    }
}
