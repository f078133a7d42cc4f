import AgentConfiguration
import JobModel
import Control
import LinuxSystem
import Providers
import YAML

// The providers through which an agent starts and stops machines.
extension AgentProgram {
    /// Reads the files of `machines.providers`.
    static func providers(_ configuration: AgentConfiguration) throws -> [String: any Provider] {
        let folder = configuration.machines.providers
        guard FileSystem.exists(folder) else { return [:] }
        var providers: [String: any Provider] = [:]
        for file in try FileSystem.list(folder).sorted() where file.hasSuffix(".yaml") || file.hasSuffix(".yml") {
            let (name, path) = (String(file[..<(file.lastIndex(of: ".") ?? file.endIndex)]), "\(folder)/\(file)")
            guard isLabel(name), name.count <= 40, providers[name] == nil, providers.count < 16 else {
                throw Failure(
                    "\(path): an agent has up to 16 providers, each with a name of its own of up to 40 of a-z, 0-9 and -; "
                        + "rename or remove the file",
                    exitCode: 78
                )
            }
            do {
                let document = try YAMLDocument.read(FileSystem.read(path, limit: YAMLDocument.byteLimit + 1))
                providers[name] = try ProviderKind.provider(
                    from: document,
                    folder: "\(configuration.folders.state)/providers/\(name)",
                    environment: environment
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
