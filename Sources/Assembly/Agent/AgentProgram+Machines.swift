import AgentConfiguration
import BatchSystem
import ClusterModel
import JobModel
import Control
import LinuxSystem
import Providers
import YAML

// The providers through which an agent starts and stops machines.
extension AgentProgram {
    /// The batch system and shared folder that the `batch.*` settings describe.
    ///
    /// This function neither contacts the batch system nor opens the folder.
    static func batchSystem(_ configuration: AgentConfiguration) throws -> (queue: BatchQueue, folder: String) {
        let batch = configuration.batch
        let file = BatchQueue.siteIntervalFile
        guard !batch.mirror || !Privileges.current.isRoot else {
            throw Failure("batch.mirror: scripts would run as root; start this agent as an ordinary user", exitCode: 78)
        }
        var interval = batch.interval
        if let text = try? FileSystem.readLine(file) {
            guard let minimumInterval = try? Duration(text: text), minimumInterval <= .seconds(600) else {
                throw Failure("\(file): expected a duration of up to 10m, such as 120s", exitCode: 78)
            }
            interval = max(interval, minimumInterval)
        }
        let commands = CustomBatchCommands(submit: batch.submit, query: batch.query, cancel: batch.cancel)
        let folder = batch.folder ?? "\(environment["HOME"] ?? configuration.folders.state)/godwit-batch"
        return (BatchQueue(commands, interval: interval), folder)
    }

    /// Creates a provider for each YAML file in the folder that the setting `machines.providers` names.
    static func providers(
        _ configuration: AgentConfiguration,
        batch: (queue: BatchQueue, folder: String)?
    ) throws -> [String: any Provider] {
        let folder = configuration.machines.providers
        guard FileSystem.exists(folder) else { return [:] }
        var providers: [String: any Provider] = [:]
        for file in try FileSystem.list(folder).sorted() where file.hasSuffix(".yaml") || file.hasSuffix(".yml") {
            let name = String(file[..<(file.lastIndex(of: ".") ?? file.endIndex)])
            let path = "\(folder)/\(file)"
            guard isDNSLabel(name), name.count <= 40, providers[name] == nil, providers.count < 16 else {
                throw Failure(
                    "\(path): an agent has up to 16 providers, each with a unique name of up to 40 of a-z, 0-9 and -; "
                        + "rename or remove the file",
                    exitCode: 78
                )
            }
            providers[name] = try readProvider(path) { document in
                try ProviderKind.provider(
                    from: document,
                    folder: "\(configuration.folders.state)/providers/\(name)",
                    environment: environment,
                    batch: batch,
                    inherited: ["cluster.partitionTimeout=\(configuration.cluster.partitionTimeout.documentText)"]
                )
            }
        }
        return providers
    }

    /// Runs the contract test on the provider in a file, or only removes what the run `leftoversOf` has left.
    package static func testProvider(
        path: String,
        options: [String: String],
        isMachinesOnly: Bool,
        leftoversOf: String?
    ) async throws {
        if let leftoversOf, !ProviderContract.isOwner(leftoversOf) {
            throw Failure("--clean takes the name that the test printed, such as contract-0123456789ab", exitCode: 64)
        }
        let owner = leftoversOf ?? ProviderContract.newOwner()
        let folder = "/tmp/godwit-\(owner)"
        let provider = try readProvider(path) { document in
            if case .mapping(let pairs) = document.content,
                case .scalar("slurm", _)? = pairs.first(where: { $0.key.text == "kind" })?.value.content
            {
                throw Failure("pilots cannot be suspended, so the test does not apply to the kind slurm")
            }
            return try ProviderKind.provider(from: document, folder: folder, environment: environment)
        }
        guard provider.canList else { throw Failure("\(path): the test needs the program `list`", exitCode: 78) }
        var launch = LaunchParameters(className: "contract", options: options)
        launch.userData = "#cloud-config\nhostname: contract\n"
        var contract = ProviderContract(provider, launch: launch, owner: owner, isMachinesOnly: isMachinesOnly)
        contract.report = { write("\($0)\n") }
        let remedy = "godwitd test-provider \(path) --clean \(owner)\(isMachinesOnly ? " --machines-only" : "")"
        if leftoversOf == nil {
            write("This starts up to three machines at a time. If it is interrupted, remove them with:\n  \(remedy)\n")
        }
        do throws(ProviderContract.Failure) {
            if leftoversOf == nil { try await contract.run() } else { try await contract.cleanUp() }
        } catch {
            guard error.hasLeftovers else {
                try? FileSystem.removeAll(folder)
                throw Failure("\(error)")
            }
            throw Failure("\(error). Something may be left and be billed; remove it with: \(remedy)")
        }
        try? FileSystem.removeAll(folder)
        write(leftoversOf == nil ? "The provider has passed, and nothing is left.\n" : "Nothing is left.\n")
    }

    private static func readProvider(
        _ path: String,
        _ make: (DocumentNode) throws -> any Provider
    ) throws -> any Provider {
        do {
            return try make(YAMLDocument.read(FileSystem.read(path, limit: YAMLDocument.byteLimit + 1)))
        } catch let error as DocumentProblems {
            throw Failure(error.problems.map { "\(path): \($0)" }.joined(separator: "\ngodwitd: "), exitCode: 78)
        } catch {
            throw Failure("\(path): \(error)", exitCode: 78)
        }
    }
}
