/// The host names, files and environment variables by which a multi-node job's containers (members) find each other.
package enum GangLaunch {
    /// The folder with a member's launch files; the container's init process, godwit-init, hard-codes the same path.
    package static let folder = "/.godwit/gang"
    /// The folder that comes first in a member's `PATH`.
    package static let programFolder = folder + "/bin"
    /// The port of godwit-init in a member that has its own IP address.
    ///
    /// `MASTER_PORT` is one higher.
    package static let standardPort: UInt16 = 29499

    private static let shell = programFolder + "/ssh"

    /// A member's host name, which omits the job's name because launchers misread long names and dots.
    package static func hostname(of member: Int) -> String { "member-\(member)" }

    /// The comma-separated host names of all members.
    package static func hostnames(count: Int) -> String { (0..<count).map(hostname).joined(separator: ",") }

    /// The environment variables that `mpirun` needs to run several ranks in a container.
    package static let mpiVariables = [
        "OMPI_ALLOW_RUN_AS_ROOT": "1", "OMPI_ALLOW_RUN_AS_ROOT_CONFIRM": "1",
        // Containers share all cores of their node, so every job would bind its first rank to the first core.
        "OMPI_MCA_hwloc_base_binding_policy": "none", "PRTE_MCA_hwloc_default_binding_policy": "none",
        // A batch script has Slurm or PBS environment variables, which must not make `mpirun` use that batch system.
        "OMPI_MCA_ras": "^slurm,tm", "OMPI_MCA_plm": "^slurm,tm", "PRTE_MCA_ras": "^slurm,pbs",
        "PRTE_MCA_plm": "^slurm,tm", "HYDRA_RMK": "user", "HYDRA_LAUNCHER": "ssh",
    ]

    /// The MPI host files, each with the separator between host name and rank count, and the variables that hold its
    /// path.
    package static let hostFiles = [
        (
            name: "hostfile", separator: " slots=",
            variables: ["GODWIT_HOSTFILE", "OMPI_MCA_orte_default_hostfile", "PRTE_MCA_prte_default_hostfile"]
        ),
        (name: "machinefile", separator: ":", variables: ["HYDRA_HOST_FILE"]),
    ]

    /// A member's environment variables; `port` is the port on which member 0 listens, if it is known.
    package static func variables(of member: Int, in job: JobSpecification, port: UInt16?) -> [String: String] {
        var all = [
            "GODWIT_MEMBER": "\(member)", "GODWIT_MEMBER_COUNT": "\(job.memberCount)",
            "GODWIT_MEMBERS": hostnames(count: job.memberCount), "GODWIT_RANKS_PER_MEMBER": "\(job.ranksPerMember)",
            "OMPI_MCA_plm_rsh_agent": shell, "PRTE_MCA_plm_ssh_agent": shell, "HYDRA_LAUNCHER_EXEC": shell,
            // Disable tree spawn, in which one member's daemon would pass its environment on to other members.
            "OMPI_MCA_plm_rsh_no_tree_spawn": "1", "PRTE_MCA_plm_ssh_no_tree_spawn": "1",
            "PET_NNODES": "\(job.memberCount)", "PET_NPROC_PER_NODE": "\(job.ranksPerMember)",
            "PET_NODE_RANK": "\(member)", "PET_MASTER_ADDR": hostname(of: 0), "MASTER_ADDR": hostname(of: 0),
        ].merging(mpiVariables) { own, _ in own }
        for file in hostFiles { for name in file.variables { all[name] = "\(folder)/\(file.name)" } }
        for name in ["MASTER_PORT", "PET_MASTER_PORT"] { all[name] = port.map { "\(Int($0) + 1)" } }
        if Double(job.ranksPerMember) > job.resources.cpus.rawValue { all["OMPI_MCA_mpi_yield_when_idle"] = "1" }
        return all
    }

    /// Restricts Open MPI's TCP traffic to the members' subnet, for jobs on the host network.
    ///
    /// Otherwise Open MPI tries every interface, and hangs on bridges that have the same address on all nodes.
    package static func interfaceVariables(for addresses: [IPv4Address]) -> [String: String] {
        guard let first = addresses.first?.rawValue else { return [:] }
        let prefixLength = addresses.reduce(30) { min($0, ($1.rawValue ^ first).leadingZeroBitCount) }
        guard prefixLength >= 8 else { return [:] }
        let subnet = "\(IPv4Address(rawValue: first & ~(UInt32.max >> prefixLength)))/\(prefixLength)"
        return [
            "OMPI_MCA_btl_tcp_if_include": subnet, "OMPI_MCA_oob_tcp_if_include": subnet,
            "PRTE_MCA_prte_if_include": subnet,
        ]
    }

    /// The lines of `/etc/hosts` for members with these addresses.
    package static func hosts(_ addresses: [IPv4Address]) -> String {
        addresses.enumerated().map { "\($1)\t\(hostname(of: $0))\n" }.joined()
    }

    /// The launch files of a member: the member list, the `ssh` replacement and the MPI host files.
    ///
    /// `secret` must have at least 16 bytes.
    package static func files(
        of member: Int,
        in job: JobSpecification,
        listeners: [(address: IPv4Address, port: UInt16)],
        secret: [UInt8]
    ) -> [(path: String, text: String, mode: UInt32)] {
        let key = [secret[0..<8], secret[8..<16]].map { hexDigits(Array($0)) }.joined(separator: " ")
        let lines = listeners.enumerated().map { "\(hostname(of: $0)) \($1.address) \($1.port)\n" }
        var files: [(path: String, text: String, mode: UInt32)] = [
            (folder + "/members", "\(key) \(member) \(listeners.count)\n" + lines.joined(), 0o400),
            (shell, "#!/.godwit-init --ssh\n", 0o755),
        ]
        for file in hostFiles {
            let hosts = listeners.indices.map { "\(hostname(of: $0))\(file.separator)\(job.ranksPerMember)\n" }
            files.append(("\(folder)/\(file.name)", hosts.joined(), 0o644))
        }
        return files
    }
}

extension JobSpecification {
    /// The number of ranks in each member: `nodes.ranks`, or by default one per GPU, or without GPUs one per whole
    /// vCPU.
    package var ranksPerMember: Int {
        gang?.ranks ?? (resources.gpus > 0 ? resources.gpus : max(1, Int(resources.cpus.rawValue)))
    }
}
