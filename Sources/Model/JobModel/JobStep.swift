import ClusterModel

/// One of the programs that a job runs in sequence, each in a new container.
package struct JobStep: Sendable, Codable, Equatable {
    /// The maximum number of steps in a job.
    package static let limit = 64
    /// The job keys that redirect a standard stream.
    package static let streamKeys = ["stdin", "stdout", "stderr"]
    static let stateVersion = 11

    package var image: JobSpecification.ImageSource
    /// The program and its arguments.
    package var command: [String] = []
    /// Overrides the job's environment; the values are private.
    package var environment: [JobSpecification.EnvironmentVariable] = []
    /// An absolute path in the container; nil if the step names none.
    package var workingDirectory: String?
    /// The files of the redirected streams, by their ``streamKeys``.
    package var streams: [String: String] = [:]
    /// Whether a failure of the program counts as success.
    package var ignoresError = false

    package init(image: JobSpecification.ImageSource) { self.image = image }
}

extension JobSpecification {
    /// Makes a step's image, command, working directory and streams those of the job.
    ///
    /// Starts, checkpoints and migrations therefore treat a step like any other job.
    package mutating func select(_ step: JobStep) {
        image = step.image
        command = step.command
        workingDirectory = step.workingDirectory
        for key in JobStep.streamKeys {
            extraKeys[key] = step.streams[key].map { ExtraKey($0, version: JobStep.stateVersion, isPrivate: false) }
        }
    }

    /// The images of all steps, or the job's image followed by those of its extra containers.
    package var images: [ImageSource] { steps?.map(\.image) ?? [image] + extraContainers.compactMap(\.image) }

    /// The paths and patterns whose files pass from one step to the next; their destinations have no meaning.
    package var pathsSharedBySteps: [StagedOutput] {
        let paths = files.inputs.map(\.target) + (steps ?? []).flatMap { $0.streams.values.sorted() }
        return files.stageOut + paths.map { StagedOutput($0, to: .node(path: $0)) }
    }
}
