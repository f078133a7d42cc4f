import ACME
import HAProxy
import AgentConfiguration
package import JobModel
import Containers
import Control
import GPU
import Glibc
import LinuxSystem
import Network
import Tunnels
import YAML

/// The commands of `godwitd`.
package enum AgentProgram {
    /// A fatal error, with a one-line message and an exit code, which follows sysexits.h where possible.
    package struct Failure: Error, CustomStringConvertible {
        /// What failed, why, and what to do next, without the program's name.
        package var description: String
        /// The exit status of the program, from 1 to 255.
        package var exitCode: Int32

        /// Creates a failure; use exit code 78 (EX_CONFIG) for configuration errors.
        package init(_ description: String, exitCode: Int32 = 1) {
            self.description = description
            self.exitCode = exitCode
        }
    }

    /// Runs a command; a failure is printed as one line and ends the program with its exit code.
    package static func exitOnFailure(_ body: () async throws -> Void) async throws {
        // `godwitd run` replaces this handler once it has a logger.
        BestEffortLog.bootstrap { step, _, reason in
            writeError(escapingControls("godwitd: could not \(step): \(reason)\n"))
        }
        do {
            try await body()
        } catch let failure as Failure {
            writeError(escapingControls("godwitd: \(failure)\n"))
            exit(failure.exitCode)
        } catch {
            writeError(escapingControls("godwitd: \(error)\n"))
            exit(1)
        }
    }

    /// Prints the commented default configuration of a role.
    package static func printDefaultConfiguration(role: NodeRole) {
        write(AgentConfiguration.defaultDocument(role: role))
    }

    /// Validates a configuration file, and prints the result.
    package static func checkConfiguration(path: String) async throws {
        let worker = try readConfiguration(path: path, role: .worker)
        _ = try providers(worker, batch: batchSystem(worker))
        write("\(path): nothing is wrong with it\n")
    }

    /// Prints what this machine can do.
    package static func doctor(configurationPath: String?, asJSON: Bool) async throws {
        let configuration =
            try configurationPath.map { try readConfiguration(path: $0, role: .worker) }
            ?? readConfiguration(path: nil, role: .worker, environment: [:])
        let reports = await capabilities(configuration)
        write(asJSON ? DoctorReport.json(reports) : DoctorReport.table(reports))
        if reports.contains(where: { $0.isRequired && !$0.isPresent }) {
            throw Failure("containers cannot run here; the table names what is missing and the remedy")
        }
    }

    /// Raises the sysctls that are too low for `limits.containers`, and prints each change.
    package static func raiseLimits(configurationPath: String) throws {
        let path = FileSystem.exists(configurationPath) ? configurationPath : nil
        let containers = try readConfiguration(path: path, role: .worker).limits.containers
        var failures: [String] = []
        for setting in KernelQuotas.tooLow(for: containers) {
            do throws(SystemError) {
                try KernelQuotas.apply(setting)
                write("\(setting.name) = \(setting.value)\n")
            } catch { failures.append("\(setting.name) (\(error.reason))") }
        }
        guard failures.isEmpty else {
            throw Failure("cannot raise \(failures.joined(separator: ", ")); run this as root, outside any container")
        }
    }

    static func capabilities(_ configuration: AgentConfiguration) async -> [PrerequisiteReport] {
        var commonReports = await probe(configuration).result.prerequisites + gpuCheckpointCapability()
        if configuration.acme.server != nil { commonReports.append(Lego.prerequisiteReport) }
        return await Privileges.current.isRoot
            ? commonReports + NetworkPrograms.prerequisiteReports(ports: publicPorts(configuration)) + [
                ProxyProcess.prerequisiteReport
            ] : commonReports
    }

    /// The ports that other machines connect to, such as `7420/tcp`.
    private static func publicPorts(_ configuration: AgentConfiguration) -> [String] {
        let listen = configuration.listen
        let ingress = configuration.ingress
        let tcp = [listen.port, listen.secondPort, configuration.https.port, ingress.httpPort, ingress.httpsPort]
        let udp = [Int(NetworkNames.port), listen.port, listen.tunnelPort]
        return tcp.filter { $0 != 0 }.map { "\($0)/tcp" } + udp.filter { $0 != 0 }.map { "\($0)/udp" }
    }

    /// Probes this machine's capabilities, using the programs in the configuration.
    static func probe(
        _ configuration: AgentConfiguration
    ) async -> (result: NodeProbe.Result, engine: ContainersConfiguration.Engine) {
        var probe = NodeProbe.Configuration()
        probe.runc = configuration.programs.runc
        probe.criu = criuCandidates(configuration)
        probe.skopeo = configuration.programs.skopeo
        probe.umoci = configuration.programs.umoci
        probe.tmpfsFolder = FileSystem.parent(of: configuration.checkpoints.tmpfs)
        probe.stateFolder = configuration.folders.state
        var result = await NodeProbe(probe).run()
        result.prerequisites.append(await ContainerBridge.prerequisiteReport(configuration.network.bridge))
        if Privileges.current.isRoot {
            result.prerequisites.append(UserNamespace.prerequisiteReport(in: configuration.folders.state))
            result.prerequisites.append(KernelQuotas.prerequisiteReport(for: configuration.limits.containers))
            if let criu = result.facts.criu, criu.hasLazyPages {
                result.prerequisites.append(UserfaultDevice.prerequisiteReport(criu: criu.tool.path))
            }
        }
        let builds = BuildContainer.prerequisiteReport(
            isAllowed: configuration.limits.builds,
            hasUserNamespaces: result.prerequisites.contains {
                $0.name == UserNamespace.prerequisiteName && $0.isPresent
            }
        )
        let features = await features(configuration, &result)
        result.prerequisites += features.reports + [builds, stateFileSystem(configuration.folders.state)]
        result.prerequisites.append(await GPUInventory().prerequisiteReport())
        result.prerequisites += SecurityModules.reports()
        return (result, features.engine)
    }

    /// The candidate paths of CRIU; the first one that works is used.
    static func criuCandidates(_ configuration: AgentConfiguration) -> [String] {
        let name = configuration.programs.criu
        return name == "criu" ? NodeProbe.Configuration().criu : [name]
    }

    /// Reads the configuration from the file, the environment and the `--set` arguments.
    static func readConfiguration(
        path: String?,
        role: NodeRole,
        settings: [String] = [],
        environment: [String: String] = environment
    ) throws -> AgentConfiguration {
        var document: DocumentNode?
        if let path {
            let bytes: [UInt8]
            do { bytes = try FileSystem.read(path, limit: YAMLDocument.byteLimit + 1) } catch {
                throw Failure(
                    "the configuration cannot be read: \(error); make one with `godwitd config default --role worker`",
                    exitCode: 78
                )
            }
            do { document = try YAMLDocument.read(bytes) } catch {
                throw Failure("\(path): \(error)", exitCode: 78)
            }
        }
        do {
            var configuration = try AgentConfiguration.read(
                document,
                role: role,
                environment: environment,
                flags: settings
            )
            UserFolders.apply(to: &configuration)
            return configuration
        } catch {
            let lines = error.problems.map { "\(path ?? "environment"): \($0)" }
            throw Failure(lines.joined(separator: "\ngodwitd: "), exitCode: 78)
        }
    }

    /// This process's environment variables.
    static var environment: [String: String] {
        var environment: [String: String] = [:]
        for entry in ProcessRunner.environment {
            guard let equals = entry.firstIndex(of: "=") else { continue }
            environment[String(entry[..<equals])] = String(entry[entry.index(after: equals)...])
        }
        return environment
    }

    static func write(_ text: String) { fputsAll(text, to: 1) }
    static func writeError(_ text: String) { fputsAll(text, to: 2) }

    private static func fputsAll(_ text: String, to descriptor: Int32) {
        var bytes = Array(text.utf8)[...]
        while !bytes.isEmpty {
            let count = unsafe bytes.withUnsafeBytes { unsafe Glibc.write(descriptor, $0.baseAddress, $0.count) }
            guard count > 0 else { return }
            bytes = bytes.dropFirst(count)
        }
    }
}
