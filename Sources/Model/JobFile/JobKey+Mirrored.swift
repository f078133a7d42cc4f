import JobModel

extension JobKey {
    static let mirrored: [JobKey] = [
        JobKey(JobSpecification.batchScriptKey, "a path, a URL, or a text that begins with `#!`", default: "none")
            .private()
            .help(
                "the script that the agent on your login node submits to Slurm, instead of an `image`; it gets "
                    + "`arguments` and `env`"
            )
            .custom(
                read: { $0.batchScript($1) },
                write: { $0.isMirrored ? .text(JobSpecification.batchScriptPath) : nil }
            )
    ]
}

extension JobSpecificationParser {
    /// The keys that a mirrored job (one that an external batch system runs) cannot have, each with the reason.
    static let keysRefusedWhenMirrored: KeyValuePairs = [
        "image": "the script uses the site's own software",
        "command": "the script is the command, and `arguments` are its arguments",
        "resources": "ask for them in #SBATCH lines",
        "objective": "the batch system decides when it runs",
        "checkpoint": "it cannot be checkpointed",
        "service": "a service needs containers",
        "reservation": "name a Slurm reservation in an #SBATCH line",
        "workingDirectory": "it starts in a folder of its own",
        "stdin": "redirect the input in the script",
        "stdout": "use #SBATCH --output", "stderr": "use #SBATCH --error",
        "stop": "the batch system stops it",
        "onPartition": "it always keeps running",
        "mounts": noContainerReason, "user": noContainerReason, "network": noContainerReason,
        "hostname": noContainerReason,
        "attended": noContainerReason, "capabilities": noContainerReason, "ulimits": noContainerReason,
        "pull": noContainerReason,
        "registryLogin": noContainerReason, "datasets": noContainerReason, "volumes": noContainerReason,
        "progress": noContainerReason,
        "failOnOOM": noContainerReason,
    ]

    private static let noContainerReason = "it has no container"

    /// Marks a job with `batchScript` as mirrored.
    ///
    /// Call this before reading the other keys, because it affects how their paths are interpreted.
    mutating func beginMirroredJob(_ root: DocumentMapping) {
        guard root[JobSpecification.batchScriptKey] != nil else { return }
        job.extraKeys[JobSpecification.batchScriptKey] = ExtraKey("", version: 10, isPrivate: false)
        // Every job needs an image. This placeholder is never pulled, and refers to no path on a node.
        job.image = .registry(reference: "batch:script")
        // Disable recovery, so that a node drain or a reservation never restarts a mirrored job.
        job.checkpoint.recovery = .fail
    }

    /// Adds the script to the input files, and refuses keys that apply only to containers.
    fileprivate mutating func batchScript(_ root: DocumentMapping) {
        let key = JobSpecification.batchScriptKey
        let target = JobSpecification.batchScriptPath
        guard let node = root[key] else { return }
        for (other, why) in Self.keysRefusedWhenMirrored where !invalidKeys.contains(other) {
            guard let place = root[other]?.position else { continue }
            reader.report(place, other, "a job with `\(key)` cannot have this key: \(why); remove it")
        }
        if job.scheduling.warning != nil, let place = root["timeLimit"]?.position {
            reader.report(place, "timeLimit", "write only the time, and ask for a signal with #SBATCH --signal")
        }
        guard let text = reader.text(node, path: key, expected: "a path such as ./job.sh") else { return }
        let inputs = job.files.inputs
        // In a job file that Godwit generated from a parsed job, the script is already an entry of `files`.
        if text == target, inputs.contains(where: { $0.target == target }) { return }
        let source: InputFile.Source?
        if text.hasPrefix("#!") {
            source = .text(text)
            if text.utf8.count > InputFile.textLimit {
                reader.report(node.position, key, "it is longer than 64 KiB; put it into a file, and name that")
            }
        } else if text.contains(where: \.isNewline) {
            return reader.report(node.position, key, "a script begins with a line such as #!/bin/bash; add it")
        } else {
            source = self.source(node, key)
        }
        if case .storage = source { reader.report(node.position, key, "name a file, or an http or https URL") }
        guard let source else { return }
        let others = inputs.filter { $0.target != target }
        if others.count == JobFiles.fileLimit {
            reader.report(
                node.position,
                key,
                "it exceeds the limit of \(JobFiles.fileLimit) `files`; remove one of them"
            )
        }
        job.files.inputs = others + [InputFile(source, target: target)]
    }
}
