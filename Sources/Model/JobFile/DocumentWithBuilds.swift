package import JobModel

/// A valid job file in which at least one image is to be built, and the means to put the built images in.
package struct DocumentWithBuilds: Sendable {
    /// What takes the place of `build`.
    package enum Image: Sendable, Equatable {
        case version(DatasetVersionID)
        /// The version that a build job is going to write.
        case awaited(DatasetID, job: JobID)
        /// The dataset to which the cluster writes the image of each new commit.
        case followed(DatasetID)
    }

    /// The builds in the order of the file, each with the name of its job, service or function.
    package private(set) var builds: [(owner: String, build: ImageBuild)] = []
    /// Whether the jobs can wait for their builds in the cluster.
    ///
    /// Schedules, services, stacks and functions cannot. They would run the newest image of the dataset, which may
    /// come from other files.
    package let canAwaitBuilds: Bool
    private let root: DocumentNode

    /// Returns nil, without validating the document, if it has no `image: {build: ...}`.
    package init?(_ root: DocumentNode, folder: String, now: Timestamp) throws(DocumentProblems) {
        let lists = Self.listKeys(of: root).compactMap { root.value(at: $0) }
        let nodes = lists.isEmpty ? [root] : lists.flatMap(\.oneOrSeveral)
        guard nodes.contains(where: Self.hasBuild) else { return nil }
        self.root = root
        let jobs: [JobSpecification]
        if let stack = try StackFile(root, folder: folder, now: now) {
            jobs = stack.members.map(\.specification)
        } else if let workflow = try Workflow(root, folder: folder, now: now) {
            jobs = workflow.jobs
        } else {
            jobs = [try JobSpecificationParser.parse(root, folder: folder, now: now)]
        }
        canAwaitBuilds =
            root.value(at: "schedule") == nil && !StackFile.isStack(root)
            && !jobs.contains { $0.image == .unbuilt && ($0.type.isDeclarative || $0.schedule != nil) }
        for node in nodes {
            if let build = try ImageBuild(ofJob: node, folder: folder) { builds.append((jobs[0].name, build)) }
        }
    }

    /// The job file with one image for each of ``builds``; nil leaves a `build` as it is.
    package func text(with images: [Image?]) -> String {
        var rest = Array(zip(builds.map(\.build), images))[...]
        func replaced(_ job: DocumentNode) -> DocumentNode {
            guard Self.hasBuild(job), let (build, image) = rest.popFirst(), let image else { return job }
            return Self.job(job, with: image, of: build)
        }
        var result = replaced(root)
        for key in Self.listKeys(of: root) {
            guard let jobs = root.value(at: key) else { continue }
            result = result.setting(key, to: .list(jobs.oneOrSeveral.map(replaced)))
        }
        return result.rewrittenText
    }

    /// The keys under which a file may list several jobs or services.
    private static func listKeys(of root: DocumentNode) -> [String] {
        StackFile.isStack(root) ? StackFile.memberKeys : ["jobs"]
    }

    private static func hasBuild(_ job: DocumentNode) -> Bool { job.value(at: "image")?.value(at: "build") != nil }

    private static func job(_ job: DocumentNode, with image: Image, of build: ImageBuild) -> DocumentNode {
        func using(_ dataset: String) -> DocumentNode {
            job.setting("image", to: .mapping([("dataset", .text(dataset))]))
        }
        switch image {
        case .version(let version): return using(version.description).removing(ImageBuild.registryKeys)
        case .awaited(let dataset, let id):
            let after = (job.value(at: "after")?.oneOrSeveral ?? []) + [.text(id.rawValue)]
            return using(dataset.rawValue).removing(ImageBuild.registryKeys).setting("after", to: .list(after))
        case .followed(let dataset):
            return build.delivery.map { using(dataset.rawValue).setting("delivery", to: $0) } ?? job
        }
    }
}

extension DocumentNode {
    /// The YAML text of a document that a user has written, which reads back with the same meaning.
    var rewrittenText: String { quotingTexts.yamlText }

    /// Quotes the plain scalars that would mean something else within brackets, such as `a, b`.
    private var quotingTexts: DocumentNode {
        var node = self
        switch content {
        case .scalar(let text, let isQuoted):
            let isSimple = text.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "+-._".contains($0)) }
            let isWord = isSimple && text.contains { $0.isLetter || $0.isNumber }
            node.content = .scalar(
                text: text.isEmpty && isNull ? "null" : text,
                isQuoted: isQuoted || !isNull && !isWord
            )
        case .sequence(let elements): node.content = .sequence(elements.map(\.quotingTexts))
        case .mapping(let pairs): node.content = .mapping(pairs.map { ($0.key, $0.value.quotingTexts) })
        }
        return node
    }

    fileprivate func removing(_ keys: [String]) -> DocumentNode {
        guard case .mapping(let pairs) = content else { return self }
        return DocumentNode(content: .mapping(pairs.filter { !keys.contains($0.key.text) }), position: position)
    }
}
