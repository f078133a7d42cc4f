import JobModel

extension JobKey {
    static let places: [JobKey] = [
        JobKey("runOn", "a list of `cluster`, `lambda` and `batch`, in this order", default: "`cluster`")
            .help("where calls may run; a call moves on to AWS when it would be late, or reaches its time limit")
            .setting(
                \.runOn,
                ValueFormat<[CallPlace]?>(
                    read: { parser, node, path in .some(parser.places(node, path)) },
                    write: { places in places.map { DocumentNode.texts($0.map(\.rawValue)) } }
                )
            ),
        JobKey("lambdaTimeLimit", "duration, `1s` to `14min`", default: "`14min`")
            .help("how long a call may run in Lambda, if `timeLimit` is not shorter")
            .setting(
                \.lambdaTimeLimit,
                ValueFormat<Duration?>(
                    read: { parser, node, path in
                        .some(parser.reader.duration(node, path: path, in: .seconds(1)...CallPlace.lambdaTimeLimit))
                    },
                    write: { limit in limit.map { DocumentNode.duration($0) } }
                )
            ),
        JobKey.check("checkPlaces") { $0.checkPlaces($1) },
    ]
}

extension JobSpecificationParser {
    /// The keys that need a node of the cluster.
    private static let clusterKeys = [
        "mounts", "volumes", "datasets", "network", "nodes", "steps", "init", "sidecars", "stageOut", "stdin", "stdout",
        "stderr", "batchScript", "service", "nestedContainers",
    ]

    /// Reads `runOn`; nil if it names only the cluster, or is invalid.
    fileprivate mutating func places(_ node: DocumentNode, _ path: String) -> [CallPlace]? {
        let places: [CallPlace] = entries(node, path) { $0.reader.choice($1, path: $2) }
        if places != CallPlace.allCases.filter(places.contains) {
            reader.report(node.position, path, "name each place once, in the order cluster, lambda, batch")
            return nil
        }
        return places.isEmpty || places == [.cluster] ? nil : places
    }

    fileprivate mutating func checkPlaces(_ root: DocumentMapping) {
        let places = job.function?.runOn ?? []
        if job.function?.lambdaTimeLimit != nil, !places.contains(.lambda), !invalidKeys.contains("runOn") {
            refuse(root, keys: ["lambdaTimeLimit"], "needs `lambda` in `runOn`")
        }
        guard !places.isEmpty, let position = root["runOn"]?.position else { return }
        var conflicts = Self.clusterKeys.filter { root[$0] != nil }.map { "`\($0)`" }
        if !job.resources.licences.isEmpty { conflicts.append("`resources.licences`") }
        if job.resources.gpuFallback != nil { conflicts.append("an optional or remote GPU") }
        if !job.container.devices.isEmpty { conflicts.append("devices of a node") }
        if job.runsOnNodeFiles || job.image.nodeProgramNames != nil { conflicts.append("the programs of a node") }
        if job.files.output?.paths.contains(where: { !"\($0)/".hasPrefix(FunctionCall.outputFolder + "/") }) == true {
            conflicts.append("`output.paths` outside \(FunctionCall.outputFolder)")
        }
        for conflict in conflicts {
            reader.report(position, "runOn", "a call in AWS cannot have \(conflict); remove one of them")
        }
        if places.contains(.lambda), job.resources.gpus > 0 || job.remoteMemory > CallPlace.lambdaMemoryLimit {
            reader.report(position, "runOn", "Lambda has no GPUs, and at most 10 GiB of memory; remove `lambda`")
        }
    }
}
