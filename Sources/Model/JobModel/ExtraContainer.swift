/// An init container or a sidecar, which shares the network and the resources of its job's main container.
///
/// Its mounts, volumes, files and secrets are in the job's own lists, marked with its name, so that every rule about
/// those covers them.
package struct ExtraContainer: Sendable, Codable, Equatable {
    /// When a container runs; the cases are in the order of the starts.
    package enum Role: String, Sendable, Codable, CaseIterable {
        /// A sidecar that the init containers can use.
        case earlySidecar
        /// It must succeed before the next container starts.
        case initial
        /// It runs beside the main container, and is restarted whenever it ends.
        case sidecar
    }

    /// The maximum number of entries in `init`, and in `sidecars`.
    package static let limit = 8
    /// The name by which commands select the main container.
    package static let mainName = "main"

    /// A DNS label that is unique in the job.
    package var name: String
    package var role: Role
    /// The container's image; nil is the job's.
    package var image: JobSpecification.ImageSource?
    /// The program and its arguments; empty is the image's entry point.
    package var command: [String] = []
    /// The arguments for the command or the image's entry point.
    package var arguments: [String] = []
    /// The container's own variables, whose values are private.
    package var environment: [JobSpecification.EnvironmentVariable] = []
    /// An absolute path in the container; nil is the image's.
    package var workingDirectory: String?
    /// The user of the program; nil is the image's.
    package var user: String?

    package init(name: String, role: Role) {
        self.name = name
        self.role = role
    }

    /// The container as messages name it.
    package var title: String { "\(role == .initial ? "init container" : "sidecar") '\(name)'" }
}

extension [ExtraContainer] {
    /// The containers in the order of their starts.
    package var inStartOrder: Self { ExtraContainer.Role.allCases.flatMap { role in filter { $0.role == role } } }
}

extension JobSpecification {
    /// The init containers, followed by the sidecars.
    package var extraContainers: [ExtraContainer] {
        get { givenContainer?.extraContainers ?? [] }
        set { container.extraContainers = newValue }
    }

    /// Whether the job has an init container or a sidecar.
    package var hasExtraContainers: Bool { givenContainer?.extraContainers.isEmpty == false }

    /// The mounts of the folders that last as long as the main container.
    package var sharedFolders: [VolumeMount] {
        get { givenContainer?.sharedFolders ?? [] }
        set { container.sharedFolders = newValue }
    }

    /// The job without the mounts, volumes, files and secrets of its extra containers.
    package var mainContainerOnly: JobSpecification { hasExtraContainers ? keepingEntries(of: nil) : self }

    /// The job as if `extra` were its only container.
    package func only(_ extra: ExtraContainer) -> JobSpecification {
        let own = keepingEntries(of: extra.name)
        var job = JobSpecification(name: name, kind: kind, image: extra.image ?? image)
        job.command = extra.command
        job.arguments = extra.arguments
        job.environment = extra.environment
        job.workingDirectory = extra.workingDirectory
        job.user = extra.user
        job.mounts = own.mounts
        job.files.inputs = own.files.inputs
        job.files.secrets = own.files.secrets
        job.files.expandsCommand = files.expandsCommand
        job.files.imageDigest = extra.image == nil ? files.imageDigest : nil
        job.resources.processLimit = resources.processLimit
        var setup = own.container
        setup.extraContainers = []
        setup.devices = []
        setup.stopSignal = nil
        setup.stopsAllProcesses = false
        job.container = setup
        return job
    }

    /// Adds a container, with the mounts, volumes, files and secrets of a job that describes it alone.
    package mutating func add(_ extra: ExtraContainer, withEntriesOf own: JobSpecification) {
        func marked<Entry: ContainerEntry>(_ entries: [Entry]) -> [Entry] {
            entries.map { entry in
                var entry = entry
                entry.container = extra.name
                return entry
            }
        }
        extraContainers.append(extra)
        mounts += marked(own.mounts)
        volumes += marked(own.volumes)
        sharedFolders += marked(own.sharedFolders)
        files.inputs += marked(own.files.inputs)
        files.secrets += marked(own.files.secrets)
    }

    /// The extra container that a user has named; nil is the main container, for which the name may be empty.
    package func extraContainer(named wanted: String) throws(UnknownContainer) -> ExtraContainer? {
        if wanted.isEmpty || wanted == ExtraContainer.mainName { return nil }
        if let extra = extraContainers.first(where: { $0.name == wanted }) { return extra }
        let names = ([ExtraContainer.mainName] + extraContainers.map(\.name)).joined(separator: ", ")
        throw UnknownContainer(description: "'\(name)' has no container '\(wanted.prefix(70))'; it has \(names)")
    }

    /// The registry reference whose host gets a `registryLogin` of the form `USER:PASSWORD`.
    package var loginReference: String? {
        for case .registry(let reference) in images { return reference }
        return nil
    }

    private func keepingEntries(of owner: String?) -> JobSpecification {
        func kept<Entry: ContainerEntry>(_ entries: [Entry]) -> [Entry] { entries.filter { $0.container == owner } }
        var job = self
        job.mounts = kept(mounts)
        job.volumes = kept(volumes)
        job.instanceVolumes = kept(instanceVolumes)
        job.sharedFolders = kept(sharedFolders)
        job.files.inputs = kept(files.inputs)
        job.files.secrets = kept(files.secrets)
        return job
    }
}

/// The error for the name of a container that a job does not have.
package struct UnknownContainer: Error, CustomStringConvertible {
    package let description: String
}

/// An entry of a job's lists that belongs to one of its containers.
private protocol ContainerEntry {
    var container: String? { get set }
}

extension JobSpecification.Mount: ContainerEntry {}
extension VolumeMount: ContainerEntry {}
extension InputFile: ContainerEntry {}
extension SecretUse: ContainerEntry {}
