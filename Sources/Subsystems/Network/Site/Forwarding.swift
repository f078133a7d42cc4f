import LinuxSystem
import Tunnels

/// Enables IP forwarding, and records the changed sysctls in a file so that they can be restored.
///
/// The file is written before any other network setup and is deleted last, so its existence also shows that cleanup is
/// needed.
struct Forwarding {
    private static let forwardingSysctls = ["ipv4/ip_forward", "ipv6/conf/all/forwarding"]

    let kernel: any KernelNetwork
    let path: String

    var hasSaved: Bool { FileSystem.exists(path) }
    var familiesThatWereOff: [String] {
        changedSysctls.filter(Self.forwardingSysctls.contains).map { String($0.prefix(4)) }
    }

    /// The sysctls that Godwit has changed.
    private var changedSysctls: [String] {
        ((try? FileSystem.readText(path)) ?? "").split(separator: "\n").map(String.init)
    }

    /// Records which sysctls ``enable()`` will change, unless that is recorded already.
    func saveOriginal() throws {
        guard !hasSaved else { return }
        var keys = Self.forwardingSysctls.filter { kernel.sysctl($0) == "0" }
        if keys.contains(Self.forwardingSysctls[1]) {
            // With `accept_ra` at 1, a forwarding machine ignores router advertisements and loses its default route.
            let names = try kernel.links().filter { !$0.isManaged }.map(\.name) + ["default"]
            keys = names.map { "ipv6/conf/\($0)/accept_ra" }.filter { kernel.sysctl($0) == "1" } + keys
        }
        try FileSystem.createFolder(FileSystem.parent(of: path), mode: 0o700)
        try FileSystem.replace(path, with: keys.map { $0 + "\n" }.joined())
    }

    func enable() throws {
        for key in changedSysctls where !Self.forwardingSysctls.contains(key) && kernel.sysctl(key) == "1" {
            try kernel.setSysctl(key, to: "2")
        }
        for key in Self.forwardingSysctls { try kernel.setSysctl(key, to: "1") }
    }

    func restore() throws {
        for key in changedSysctls.reversed() {
            let (changedValue, originalValue) = Self.forwardingSysctls.contains(key) ? ("1", "0") : ("2", "1")
            if kernel.sysctl(key) == changedValue { try kernel.setSysctl(key, to: originalValue) }
        }
    }

    func deleteSaved() throws { try FileSystem.removeAll(path) }
}
