import JobModel

extension JobKey {
    static let datasets: [JobKey] = [
        JobKey("datasets", "a list of at most 64", default: "none")
            .help("datasets that the job sees as read-only folders")
            .field(
                \.datasets,
                read: { $0.entries($1, "datasets") { $0.datasetUse($1, $2) }.nilIfEmpty },
                write: { $0.map { .list($0.map(\.document)) } }
            ),
        JobKey("datasets[].name", "`NAME` or `NAME@VERSION`")
            .help("without a version, the newest usable one when the job is submitted or its dependencies are met"),
        JobKey("datasets[].to", "absolute path in the container, not in a mount").help("the folder"),
        JobKey("datasets[].copy", "`true` or `false`", default: "`false`")
            .help("gives the container a private writable copy, which its checkpoints include"),
        JobKey.check("checkDatasets") { $0.checkDatasets($1) },
    ]
}

extension JobSpecificationParser {
    fileprivate mutating func datasetUse(_ node: DocumentNode, _ path: String) -> DatasetUse? {
        guard let mapping = reader.mapping(node, path: path) else { return nil }
        guard let name = mapping["name"], let to = mapping["to"] else {
            reader.report(node.position, path, "write `name` and `to`, as in {name: scans, to: /data}")
            return nil
        }
        guard let text = reader.text(name, path: "\(path).name"), let target = unmountedPath(to, "\(path).to") else {
            return nil
        }
        guard let reference = DatasetReference(text: text) else {
            reader.report(name.position, "\(path).name", DatasetReference.syntax)
            return nil
        }
        let isCopy = mapping["copy"].flatMap { reader.flag($0, path: "\(path).copy") } ?? false
        return DatasetUse(reference, target: target, isCopy: isCopy)
    }

    /// Reads an `output` that has the key `dataset`.
    mutating func datasetOutput(_ node: DocumentNode, in mapping: DocumentMapping) -> JobOutput? {
        for key in ["to", "login"] {
            guard let other = mapping[key] else { continue }
            reader.report(other.position, "output.\(key)", "it cannot be combined with `dataset`; remove one of them")
        }
        guard let name = reader.text(node, path: "output.dataset") else { return nil }
        guard let dataset = DatasetID(text: name) else {
            reader.report(
                node.position,
                "output.dataset",
                "write a name of 1 to 63 of a-z, 0-9 and -, without a version"
            )
            return nil
        }
        var output = JobOutput(.dataset(dataset))
        if mapping["always"].flatMap({ reader.flag($0, path: "output.always") }) == true {
            output.isAlwaysStored = true
        }
        return output
    }

    fileprivate mutating func checkDatasets(_ root: DocumentMapping) {
        if job.outputDataset != nil, let place = root["output"]?.position {
            // A dataset version must come from a single container.
            for key in ["array", "service", "function", "batchScript"] where root[key] != nil {
                let remedy =
                    "write to a volume, and let a later job with the same `datasets` copy that into the dataset"
                reader.report(place, "output.dataset", "it cannot be combined with `\(key)`; \(remedy)")
            }
        }
        guard let folders = job.datasets?.map(\.target), let place = root["datasets"]?.position else { return }
        let files = job.files
        var others: [String] = job.mounts.map(\.target) + files.outputPaths
        others += files.inputs.map(\.target)
        others += (job.volumes + job.sharedFolders).map(\.target)
        others += files.secrets.compactMap(\.target)
        for (index, folder) in folders.enumerated() {
            let isCopy = job.datasets?[index].isCopy == true
            var rest = folders
            rest.remove(at: index)
            let path = "datasets[\(index)].to"
            if isCopy, rest.contains(folder) {
                reader.report(place, path, "two datasets are at \(folder); move one of them")
            } else if !isCopy, let inner = (rest + others).first(where: { "\($0)/".hasPrefix("\(folder)/") }) {
                reader.report(place, path, "\(folder) is read-only, and the job also names \(inner); move one of them")
            } else if job.function != nil, "\(folder)/".hasPrefix("/godwit/") {
                reader.report(place, path, "/godwit is reserved for the files of a call; choose another folder")
            }
        }
    }
}

extension DatasetUse {
    fileprivate var document: DocumentNode {
        .mapping([
            ("name", .text(reference.description)), ("to", .text(target)), ("copy", .flagIfSet(isCopy)),
        ])
    }
}
