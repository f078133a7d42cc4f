package import ClusterModel

/// An administrator's description of a program that forwards a job's GPU calls to a server on another node.
///
/// Admission copies it into the job, so a job keeps its profile under any leader.
package struct RemoteGPUProfile: Sendable, Codable, Equatable {
    /// How long a job waits for its server, which may have to pull a large image.
    package static let startTimeout = Duration.seconds(900)
    /// Stands for the server's IP address in the client's variables.
    package static let addressPlaceholder = "${SERVER}"

    /// The name by which jobs select it.
    package var name: String
    /// The folder on every node with the forwarding libraries, which both containers see read-only at the same path.
    package var folder: String?
    /// The TCP port on which the server listens once it is ready.
    package var port: Int
    package var image: JobSpecification.ImageSource
    /// The server's program and arguments; if empty, the image's entry point runs.
    package var command: [String]
    /// The server's variables.
    package var environment: [JobSpecification.EnvironmentVariable]
    package var cpus: VCPUCount
    package var memory: ByteCount?
    /// The variables that lead the job's program to the server.
    package var clientEnvironment: [JobSpecification.EnvironmentVariable] = []
    /// What the profile's users must know, such as a fault of its libraries.
    package var warning: String?

    /// Takes the image, command, variables, vCPUs and memory from a job that describes the server.
    package init(name: String, port: Int, server: JobSpecification) {
        self.name = name
        self.port = port
        image = server.image
        command = server.command
        environment = server.environment
        cpus = server.resources.cpus
        memory = server.resources.memory
    }

    /// The job that holds the GPU for a client, in the client's account, queue and reservation.
    package func server(for client: JobSpecification) -> JobSpecification {
        var server = JobSpecification(name: "\(client.name)@gpu", kind: .batch, image: image)
        server.command = command
        server.resources.cpus = cpus
        server.resources.memory = memory
        server.resources.gpus = 1
        server.resources.gpuKind = client.resources.gpuKind
        server.resources.gpuOptions.isShared = client.resources.gpuOptions.isShared
        server.resources.gpuOptions.remoteProfile = self
        server.scheduling = client.scheduling
        server.scheduling.timeLimit = Self.serverTimeLimit(for: client)
        server.scheduling.warning = nil
        server.allowedSites = client.allowedSites
        server.network = JobSpecification.Network()
        // The server runs whatever its client sends, and no Unix user restricts it.
        server.container.isIsolated = true
        server.container.hostname = "gpu-server"
        server.checkpoint.recovery = .restart
        return server
    }

    /// The time limit of a client's server, which starts first and must not end first.
    package static func serverTimeLimit(for client: JobSpecification) -> Duration? {
        client.scheduling.timeLimit.map { $0 + startTimeout }
    }

    /// A client's environment with the profile's variables, which replace the job's own.
    ///
    /// The loader's lists are extended instead. `imageEnvironment` has the image's entries `NAME=value`.
    package func environment(
        ofClient own: [JobSpecification.EnvironmentVariable],
        imageEnvironment: [String],
        server: IPv4Address
    ) -> [JobSpecification.EnvironmentVariable] {
        var result = own
        for var variable in clientEnvironment {
            let name = variable.name
            variable.value = variable.value.replacing(Self.addressPlaceholder, with: "\(server)")
            if name == "LD_LIBRARY_PATH" || name == "LD_PRELOAD" {
                let entry: String? = imageEnvironment.last { $0.hasPrefix("\(name)=") }
                let inherited: String? = entry.map { String($0.dropFirst(name.count + 1)) }
                let earlier: String = own.last { $0.name == name }?.value ?? inherited ?? ""
                if !earlier.isEmpty { variable.value += ":\(earlier)" }
            }
            result.removeAll { $0.name == name }
            result.append(variable)
        }
        return result
    }
}
