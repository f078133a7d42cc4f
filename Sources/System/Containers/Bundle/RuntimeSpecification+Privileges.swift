internal import JobModel
internal import Glibc
internal import LinuxSystem

extension RuntimeSpecification.Process {
    /// Rejects capabilities and ulimits that this node does not allow, including those in another node's checkpoint.
    func requireAllowedPrivileges(allowing allowed: [String]) throws {
        let names = capabilities.bounding.map { String($0.trimmingPrefix("CAP_")) }
        for name in LinuxCapability.beyondDefaults(names) {
            guard allowed.contains(name), let number = LinuxCapability.all.firstIndex(of: name) else {
                throw ContainerError(
                    .settingInvalid,
                    "This node does not allow jobs the capability \(name).",
                    remedy: "Remove it from `capabilities.add`, or ask an administrator to add it to the agent's "
                        + "`limits.capabilities`."
                )
            }
            guard ((try? Machine.capabilities()) ?? .max) & (1 << UInt64(number)) != 0 else {
                throw ContainerError(
                    .settingInvalid,
                    "The agent of this node lacks the capability \(name) itself.",
                    remedy: "Remove it from `capabilities.add`, or ask an administrator to start the agent with it."
                )
            }
        }
        // runc and CRIU run as root, so the kernel would let them exceed the agent's hard limits.
        for name in Ulimit.Name.allCases {
            guard let requested = rlimits?.first(where: { $0.type == Rlimit.type(of: name) }) else { continue }
            var agentLimit = rlimit()
            _ = unsafe getrlimit(__rlimit_resource_t(name.number), &agentLimit)
            guard requested.hard > agentLimit.rlim_max else { continue }
            throw ContainerError(
                .settingInvalid,
                "The job's ulimit \(name) is \(Ulimit.text(Int64(clamping: requested.hard))), and this node allows "
                    + "\(agentLimit.rlim_max).",
                remedy: "Ask for less, or ask an administrator to raise Limit\(name.rawValue.uppercased()) of the "
                    + "agent's service."
            )
        }
    }
}

extension RuntimeSpecification.Process.Rlimit {
    init(_ limit: Ulimit) {
        func value(_ given: Int64) -> UInt64 { given == Ulimit.unlimited ? .max : UInt64(clamping: given) }
        self.init(type: Self.type(of: limit.name), soft: value(limit.soft), hard: value(limit.hard))
    }

    fileprivate static func type(of name: Ulimit.Name) -> String { "RLIMIT_" + name.rawValue.uppercased() }
}
