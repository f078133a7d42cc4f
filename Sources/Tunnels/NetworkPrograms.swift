package import ClusterModel
import LinuxSystem

/// The programs that the cluster's network needs on this machine.
package enum NetworkPrograms {
    /// For `godwitd doctor`; it makes no interface and loads no module.
    package static func capabilities() async -> [CapabilityReport] {
        var hasModule = FileSystem.exists("/sys/module/wireguard")
        if !hasModule { hasModule = await succeeds("modprobe", "--dry-run", "wireguard") }
        let wireGuard = hasModule ? "the kernel's" : FileSystem.exists("/dev/net/tun") ? WireGuardProgram.path : nil
        let filter = await succeeds("nft", "list", "tables") ? ProcessRunner.find("nft") : nil
        return [
            report(
                "nftables",
                filter,
                "This node takes no part in the cluster's network.",
                "Install it (apt-get install nftables), and run this as root."
            ),
            report(
                "wireguard",
                wireGuard,
                "As a gateway it carries no packets to other sites or guests; `godwit forward` still works.",
                WireGuardProgram.remedy
            ),
            report(
                "dnsmasq",
                ProcessRunner.find("dnsmasq"),
                "JOB.godwit does not resolve in this node's containers.",
                "Install it: apt-get install dnsmasq-base"
            ),
        ]
    }

    private static func succeeds(_ program: String, _ arguments: String...) async -> Bool {
        (try? await ProcessRunner.run(ProgramCommand(program, arguments), timeout: .seconds(10)))?.isSuccess == true
    }

    private static func report(_ name: String, _ found: String?, _ cost: String, _ remedy: String) -> CapabilityReport {
        found.map { .present(name, $0) } ?? .absent(name, "none that works", cost: cost, remedy: remedy)
    }
}
