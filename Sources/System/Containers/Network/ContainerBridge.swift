package import JobModel
internal import Glibc
internal import LinuxSystem

/// The Linux bridge for containers that have their own IP address.
package struct ContainerBridge: Sendable, Equatable {
    /// The name of an existing bridge interface.
    package var name: String
    /// The name of the bridge's network namespace; nil means the agent's.
    package var namespace: String?
    /// The size of the buffer for frames that arrive while one container is frozen.
    package var frameBufferLimit: ByteCount = .mebibytes(4)

    package init(name: String, namespace: String? = nil) {
        self.name = name
        self.namespace = namespace
    }

    static let cost = "Jobs that ask for an address of their own need the cluster's network, or go to other nodes."

    /// Checks for `godwitd doctor` whether the named bridge is usable; a nil name means that none is configured.
    package static func prerequisiteReport(_ name: String?) async -> PrerequisiteReport {
        func absent(_ detail: String, _ remedy: String) -> PrerequisiteReport {
            .absent("network.bridge", detail, cost: cost, remedy: remedy)
        }
        guard let name else {
            return absent(
                "not configured",
                "No bridge is needed if the cluster's network is on (`godwit network enable`). Otherwise name a bridge "
                    + "of your own (network.bridge, network.subnet)."
            )
        }
        guard let tool = try? Tool("ip", package: "iproute2") else {
            return absent("no ip", "Install iproute2: apt-get install iproute2")
        }
        // Use ip(8), because /sys/class/net shows the network namespace in which sysfs was mounted.
        let arguments = ["-oneline", "-details", "link", "show", "dev", name]
        guard let result = try? await tool.run(arguments, timeout: .seconds(10)), result.isSuccess else {
            let remedy = "Create it (`ip link add \(name) type bridge`), or correct network.bridge."
            return absent("no interface \(name)", remedy)
        }
        let fields = result.outputText.split { $0 == " " || $0 == "\\" }
        guard let kind = fields.firstIndex(of: "bridge"), fields[kind...].contains("stp_state") else {
            return absent(
                "\(name) is not a bridge",
                "Name a bridge as network.bridge; `ip link show type bridge` lists them."
            )
        }
        guard let state = fields.firstIndex(of: "stp_state"), fields[fields.index(after: state)] == "0" else {
            return absent(
                "\(name) runs the spanning tree protocol, with which a container is cut off for half a minute",
                "Switch it off (`ip link set \(name) type bridge stp_state 0`), or use another bridge."
            )
        }
        guard
            fields.contains(where: {
                $0.hasPrefix("<") && $0.dropFirst().dropLast().split(separator: ",").contains("UP")
            })
        else { return absent("\(name) is down", "Bring it up: ip link set \(name) up") }
        guard (try? OwnedDescriptor(opening: "/dev/net/tun", O_RDWR)) != nil else {
            let remedy =
                "Load it (`modprobe tun`) and run the agent as root; it buffers packets for frozen containers."
            return absent("no TAP devices (/dev/net/tun)", remedy)
        }
        return .present("network.bridge", name)
    }
}
