package import JobModel

extension ForeignJob {
    /// The maximum number of services in one file.
    private static let serviceLimit = 64

    /// Converts a file into services in dependency order, or returns nil if it is not in another system's format.
    ///
    /// - Throws: `DocumentProblems` if the file is invalid, cannot be converted, or describes a job.
    package static func services(
        text: String,
        by submitter: Submitter,
        reader: Reader
    ) throws(DocumentProblems) -> [ForeignJob]? {
        func problem(_ message: String) -> DocumentProblems {
            DocumentProblems([DocumentProblem(position: .wholeFile, path: "", message: message)])
        }
        var drafts: [Draft] = []
        var kind = Kind.compose
        while drafts.count < drafts.first?.serviceCount ?? 1 {
            let draft = Draft(submitter)
            draft.serviceIndex = drafts.count
            guard let found = try draft.translate(text, reader: reader) else { return nil }
            kind = found
            guard draft.serviceCount <= serviceLimit else {
                throw problem("the file has more than \(serviceLimit) services; split it")
            }
            guard draft.serviceCount <= 1 || submitter.image == nil else {
                throw problem("--image is for a file with one service; write each image into the file")
            }
            drafts.append(draft)
        }
        drafts.connect()
        var unsortedServices = [(service: ForeignJob, dependencies: [String])]()
        for draft in drafts {
            let service = try ForeignJob(finishing: draft, kind: kind)
            guard !unsortedServices.contains(where: { $0.service.name == service.name }) else {
                throw problem("two services would be named '\(service.name)'; rename one")
            }
            unsortedServices.append((service, draft.serviceDependencies))
        }
        var ordered: [ForeignJob] = []
        while !unsortedServices.isEmpty {
            let names = unsortedServices.map(\.service.name)
            guard let next = unsortedServices.firstIndex(where: { !$0.dependencies.contains(where: names.contains) })
            else {
                throw problem(
                    "services wait for each other in a cycle (\(names.joined(separator: ", "))); remove a dependency"
                )
            }
            ordered.append(unsortedServices.remove(at: next).service)
        }
        return ordered
    }
}

extension [Draft] {
    /// Settles what depends on several services of a file.
    fileprivate func connect() {
        let stepNames = Set(filter(\.isStep).map { label(from: $0.name) })
        for draft in self {
            draft.stepNames = stepNames
            for link in draft.aliasesOfOthers {
                first { $0.name == link.service }?.addAlias(link.alias, line: link.line, subject: link.subject)
            }
        }
        placeLocalMounts()
        connectVolumes()
    }
}

extension [ForeignJob] {
    /// The remarks on all services of a file, each once, in the order of the file.
    package var remarks: [Remark] {
        var seen: Set<Remark> = []
        return flatMap(\.remarks).filter { seen.insert($0).inserted }.sorted { $0.sortKey < $1.sortKey }
    }

    /// The distinct differences in behaviour, across all services, that are not in `accepted`.
    package func differences(beyond accepted: [Difference]) -> [Difference] {
        reduce([]) { $0 + $1.differences(beyond: accepted + $0) }
    }
}
