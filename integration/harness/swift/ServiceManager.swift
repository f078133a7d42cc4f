import Glibc
import LinuxSystem

/// Stands in for systemd: agents get the environment and the umask that the shipped unit gives them.
enum ServiceManager {
    private static let unit = "agents/systemd/godwitd.service"
    private static let defaultPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

    /// The command that starts an agent; `folder` is its own, and gets a `systemctl` that says how the machine is.
    static func command(_ words: [String], folder: String) throws -> ProgramCommand {
        guard let mask = try setting("UMask", in: unit) else { throw Broken("\(unit) sets no UMask") }
        try FileSystem.createFolder(folder + "/bin")
        try setState("running", in: folder)
        var environment = [
            "PATH=\(folder)/bin:\(try setting("PATH", in: "agents/systemd/godwitd.env") ?? defaultPath)",
            "LANG=C.UTF-8",
            "INVOCATION_ID=0123456789abcdef0123456789abcdef", "STATE_DIRECTORY=\(folder)/state",
            "RUNTIME_DIRECTORY=\(folder)/run",
        ]
        if try setting("Type", in: unit) == "notify" { environment.append("NOTIFY_SOCKET=\(try listen(in: folder))") }
        return ProgramCommand(
            "/bin/sh",
            ["-c", #"umask \#(mask) && exec "$@""#, "sh"] + words,
            environment: environment,
            startsSession: true
        )
    }

    /// Sets what `systemctl is-system-running` tells the agent of a folder.
    static func setState(_ state: String, in folder: String) throws {
        try FileSystem.writeAtomically("#!/bin/sh\necho \(state)\n", to: folder + "/bin/systemctl", mode: 0o755)
    }

    private static func setting(_ key: String, in file: String) throws -> String? {
        try FileSystem.readText(file).split(separator: "\n").last { $0.hasPrefix(key + "=") }
            .map { String($0.dropFirst(key.count + 1)) }
    }

    /// Makes the socket for sd_notify(3), unless it is there, and discards what arrives; returns its path.
    private static func listen(in folder: String) throws -> String {
        let path = folder + "/notify"
        guard !FileSystem.exists(path) else { return path }
        let descriptor = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        unsafe withUnsafeMutableBytes(of: &address.sun_path) { unsafe $0.copyBytes(from: path.utf8.prefix(107)) }
        let status = unsafe withUnsafePointer(to: &address) { pointer in
            unsafe pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { raw in
                unsafe bind(descriptor, raw, socklen_t(MemoryLayout<sockaddr_un>.size))
            }
        }
        guard status == 0 else { throw Broken("\(path) cannot be bound: error \(errno)") }
        try SystemThread.start(name: "notify") {
            while recv(descriptor, nil, 0, 0) >= 0 || errno == EINTR {}
        }
        return path
    }
}
