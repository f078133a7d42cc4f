import AgentConfiguration
import JobModel
import Containers
import Jobs
import LinuxSystem

// Detects which features the agent has on this machine, as root or as an ordinary user.
extension AgentProgram {
    /// The configuration file that is used if the command line specifies none.
    package static var defaultConfigurationPath: String {
        let systemPath = "/etc/godwit/agent.yaml"
        let userPath = UserFolders.configuration + "/agent.yaml"
        return Privileges.current.isRoot || !FileSystem.exists(userPath) && FileSystem.exists(systemPath)
            ? systemPath : userPath
    }

    /// Moves a rootless agent into the user namespace of its containers.
    ///
    /// The process must still be single-threaded.
    ///
    /// Configuration errors are ignored here, because the command that runs next reports them.
    package static func enterNamespace(configurationPath: String?, settings: [String]) {
        guard !Privileges.current.isRoot,
            let configuration = try? readConfiguration(path: configurationPath, role: .worker, settings: settings),
            [.auto, .runc].contains(configuration.programs.runtime), (try? UserFolders.prepare(configuration)) != nil
        else { return }
        let containers = ContainersConfiguration.derived(from: configuration)
        try? FileSystem.createFolder(configuration.folders.state, mode: 0o700)
        Privileges.enterNamespace(of: containers.shims, trial: configuration.folders.state)
    }

    /// The node's container engine, and the availability of each ``NodeFeature``.
    struct Features {
        var engine = ContainersConfiguration.Engine.runc
        var reports: [PrerequisiteReport] = []

        mutating func add(_ feature: NodeFeature, _ problem: String?, has detail: String, remedy: String) {
            let name = feature.reportName
            reports.append(
                problem.map { .absent(name, $0, cost: feature.impactIfMissing, remedy: remedy) }
                    ?? .present(name, detail)
            )
        }
    }

    /// Probes the node's features; without root, it also removes the checks that apply only to root from `result`.
    static func features(_ configuration: AgentConfiguration, _ result: inout NodeProbe.Result) async -> Features {
        var features = Features()
        var namespaceProblem = result.prerequisites.first {
            $0.name == UserNamespace.prerequisiteName && !$0.isPresent
        }?
        .detail
        if !Privileges.current.isRoot {
            features = await rootlessFeatures(configuration, hasRunc: result.facts.runc != nil)
            namespaceProblem = features.engine == .runc ? nil : "containers do not run in a user namespace"
            let rootlessChecks = [
                "kernel", "umoci", "skopeo", "tar", "criu", "tmpfs", "stateSpace", "clock", "openFiles",
            ]
            result.prerequisites.removeAll { !rootlessChecks.contains($0.name) }
        } else if namespaceProblem != nil {
            let remedy = "See the check \(UserNamespace.prerequisiteName)."
            features.add(.isolation, "containers cannot have a user namespace", has: "", remedy: remedy)
        }
        let problem =
            !ContainersConfiguration.derived(from: configuration).allowsPortable
            ? "limits.portableJobs is not true"
            : namespaceProblem
                ?? (PortableContainer.folder(of: result.facts.criu) == nil
                    ? "Godwit's own CRIU is missing or does not work" : nil)
        features.add(
            .portableCheckpoints,
            problem,
            has: "CRIU runs inside the container",
            remedy:
                "They need user namespaces, the CRIU of Godwit's package or archive, and `limits.portableJobs: true`, "
                + "with which any user can run a job without a seccomp filter."
        )
        return features
    }

    private static func rootlessFeatures(_ configuration: AgentConfiguration, hasRunc: Bool) async -> Features {
        let privileges = Privileges.current
        let programs = configuration.programs
        var features = Features()
        var problem: String?
        var prootWarning: PrerequisiteReport?
        if privileges.namespace == nil {
            problem = privileges.namespaceProblem ?? "programs.runtime is \(programs.runtime.rawValue)"
        } else {
            problem = hasRunc ? await unshareError(["--pid", "--fork", "--mount-proc"]) : "runc was not found"
        }
        if let runcProblem = problem {
            features.engine = .none
            if privileges.namespace == nil, [.auto, .apptainer].contains(programs.runtime) {
                problem = runcProblem + ", and \(programs.apptainer) was not found"
                if let program = ProcessRunner.find(programs.apptainer) {
                    let containers = ContainersConfiguration.derived(from: configuration)
                    problem = await Apptainer.problem(of: program, containers).map {
                        "\(runcProblem), and Apptainer fails: \($0)"
                    }
                    if problem == nil { features.engine = .apptainer(program) }
                }
            }
        }
        if let earlier = problem, privileges.namespace == nil, [.auto, .proot].contains(programs.runtime) {
            problem = earlier + "; proot was not found"
            if let program = ProcessRunner.find("proot") {
                let containers = ContainersConfiguration.derived(from: configuration)
                problem = await PRoot.problem(of: program, containers).map { "\(earlier); PRoot fails: \($0)" }
                if problem == nil {
                    features.engine = .proot(program)
                    prootWarning = PRoot.warning(chosenBecause: earlier)
                }
            }
        }
        let isRunc = features.engine == .runc
        features.add(
            .containers,
            problem,
            has: isRunc
                ? "runc in a user namespace of user \(privileges.user)" : prootWarning == nil ? "Apptainer" : "PRoot",
            remedy: "They need runc, user namespaces and Linux 5.11; or the site's Apptainer (programs.apptainer); "
                + "or PRoot, which Godwit's archive has."
        )
        features.reports[0].isRequired = programs.runtime != .none
        if let prootWarning { features.reports.append(prootWarning) }
        let slice = isRunc ? CgroupSlice.ofUser(named: configuration.cgroup.parent) : nil
        features.add(
            .cgroups,
            slice == nil ? "no cgroup v2 with cpu, memory and pids is delegated to this process" : nil,
            has: slice?.path ?? "",
            remedy: "Start the agent with `systemd-run --user`, where systemd delegates these controllers."
        )
        features.add(
            .userIDs,
            isRunc && privileges.hasAllIDs ? nil : "only one user ID can be mapped",
            has: "65536 subordinate IDs",
            remedy: "Ask for 65536 IDs in /etc/subuid and /etc/subgid, and for newuidmap and newgidmap."
        )
        features.add(
            .isolation,
            isRunc ? await unshareError(["--net"]) : "containers do not run in a user namespace",
            has: "network namespaces",
            remedy: "Ask for user.max_user_namespaces and user.max_net_namespaces above 0."
        )
        features.add(
            .checkpoints,
            "the agent is not root",
            has: "",
            remedy: "Set `checkpoint.portable: true` in jobs that can do without a seccomp filter."
        )
        return features
    }

    /// Tries `unshare` with these options, and returns the error message; nil if it succeeds.
    private static func unshareError(_ options: [String]) async -> String? {
        let command = ProgramCommand.tool("unshare", options + [BundledPrograms.shell, "-c", ":"])
        do {
            let result = try await ProcessRunner.run(command, timeout: .seconds(45))
            return result.isSuccess ? nil : result.errorMessage
        } catch { return "\(error)" }
    }

    /// The `godwitd doctor` check of whether the state folder is on a local disk.
    static func stateFileSystem(_ folder: String) -> PrerequisiteReport {
        guard let type = FileSystem.networkType(at: folder) else { return .present("localState", folder) }
        return .absent(
            "localState",
            "\(folder) is on \(type)",
            cost: "The agent's database can be corrupted there, and an agent without root refuses to start.",
            remedy: "Set folders.state to a folder on this machine's own disk.",
            isRequired: !Privileges.current.isRoot
        )
    }
}

extension NodeFeature {
    /// The feature's name in `godwitd doctor`.
    var reportName: String { "feature." + rawValue }

    /// The features that a probe has not found.
    static func missing(in reports: [PrerequisiteReport]) -> Set<NodeFeature> {
        Set(allCases.filter { feature in reports.contains { $0.name == feature.reportName && !$0.isPresent } })
    }
}
