import AgentConfiguration
import BatchSystem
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
            do {
                let document = try YAMLDocument.read(FileSystem.read(path, limit: YAMLDocument.byteLimit + 1))
                providers[name] = try ProviderKind.provider(
                    from: document,
                    folder: "\(configuration.folders.state)/providers/\(name)",
                    environment: environment,
                    batch: batch,
                    inherited: ["cluster.partitionTimeout=\(configuration.cluster.partitionTimeout.documentText)"]
                )
            } catch let error as DocumentProblems {
                throw Failure(error.problems.map { "\(path): \($0)" }.joined(separator: "\ngodwitd: "), exitCode: 78)
            } catch {
                throw Failure("\(path): \(error)", exitCode: 78)
            }
        }
        return providers
    }
}
