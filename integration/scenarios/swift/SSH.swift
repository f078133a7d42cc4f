/// OpenSSH's clients against images that have no server.
struct SSHCommands: PythonScenario {
    static let name = "SSHCommands"
    static let promise = "ssh, scp, sftp, rsync and forwarding reach a user's own job, and leave its checkpoints alone"
    static let folder = "ssh"
    static let module = "commands"
    static let nodes = ["north3"]
}

/// What happens to ssh connections over time, and over HTTP.
struct SSHSessions: PythonScenario {
    static let name = "SSHSessions"
    static let promise =
        "ssh wakes a workspace and keeps it awake, ends in words at a migration, and passes a reverse proxy"
    static let folder = "ssh"
    static let module = "sessions"
    static let nodes = ["north2", "north3"]
    static let settings = ["limits.schedulesJobs=true"]
    static let isLong = true
}
