/// The ssh server that a node starts in a container for one connection.
package enum SSHServer {
    /// The `job exec` command that stands for the server, so that the access rules and the audit log are those of exec.
    package static let command = ["/.godwit-ssh"]
}
