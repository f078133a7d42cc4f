import JobModel

extension JobKey {
    static let delivery: [JobKey] = [
        JobKey("delivery", "the keys below", default: "none")
            .help(
                "for a service or function: builds each new commit of a git branch into `image.dataset`, and rolls it "
                    + "out; `godwit` writes it for `image.follow`"
            )
            .custom(read: { $0.delivery($1) }, write: { $0.delivery?.document }),
        JobKey("delivery.build", "same format as `build`").help("`from` names the branch; `args` are not private here"),
        JobKey("delivery.secrets", "same format as `secrets`", default: "none").help("the secrets of each build"),
        JobKey("delivery.resources", "same format as `resources`", default: "a job's").help("those of each build"),
        JobKey("delivery.timeLimit", "duration", default: "the account's, or 1h").help("that of each build"),
        JobKey("delivery.interval", "duration, 1s to 1d", default: "1m").help("how often the branch is listed"),
    ]
}

extension DeliverySettings {
    /// The keys that the build job reads.
    fileprivate static let jobKeys = ["build", "secrets", "resources", "timeLimit"]

    fileprivate var document: DocumentNode {
        var pairs: [(String, DocumentNode?)] = []
        if case .mapping(let all) = job.editableDocument.content {
            pairs = all.filter { Self.jobKeys.contains($0.key.text) }.map { ($0.key.text, $0.value) }
        }
        return .mapping(pairs + [("interval", interval == Self.defaultInterval ? nil : .duration(interval))])
    }
}

extension JobSpecificationParser {
    fileprivate mutating func delivery(_ root: DocumentMapping) {
        guard let node = root["delivery"], let mapping = reader.mapping(node, path: "delivery") else { return }
        guard job.service != nil || job.function != nil, job.hasContainer else {
            let remedy = "remove it, or build once with `image: {build: URL}`"
            return reader.report(node.position, "delivery", "only services and functions follow a branch; \(remedy)")
        }
        guard let dataset = job.imageDataset?.name else {
            if invalidKeys.contains("image") { return }
            return reader.report(node.position, "delivery", "name the dataset of its images: image: {dataset: NAME}")
        }
        guard let build = mapping["build"] else {
            return reader.report(node.position, "delivery.build", "name the branch: build: {from: URL#main}")
        }
        let pairs: [(String, DocumentNode?)] = [
            ("name", .text("build")), ("output", .mapping([("dataset", .text(dataset.rawValue))])),
        ]
        var document = DocumentNode.mapping(pairs + DeliverySettings.jobKeys.map { ($0, mapping[$0]) })
        document.position = node.position
        var settings: DeliverySettings
        do { settings = DeliverySettings(job: try Self.parse(document, folder: "/", now: now)) } catch {
            for problem in error.problems {
                reader.report(problem.position, "delivery.\(problem.path)", problem.message)
            }
            return
        }
        if settings.branch == nil || settings.branch?.commit != nil {
            reader.report(build.position, "delivery.build.from", "write a branch to follow, as https://HOST/PATH#main")
        }
        if settings.job.build?.key != nil {
            reader.report(build.position, "delivery.build.key", "each commit has other files; remove it")
        }
        if let interval = mapping["interval"] {
            let range = Duration.seconds(1) ... .seconds(86400)
            settings.interval = reader.duration(interval, path: "delivery.interval", in: range) ?? settings.interval
        }
        job.delivery = settings
    }
}
