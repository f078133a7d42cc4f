/// The value of a job key that has no field of its own.
///
/// The value records which state version introduced the key, and whether the key must be encrypted. The replicated
/// state machine therefore does not depend on the job file parser, and needs no change for a new key.
package struct ExtraKey: Sendable, Codable, Equatable {
    /// The value, already validated by the parser.
    package var text: String
    /// The state version that introduced the key.
    package var version: Int
    /// Whether the text is encrypted as one of the job's `sensitiveFields`.
    package var isPrivate: Bool

    package init(_ text: String, version: Int, isPrivate: Bool) {
        self.text = text
        self.version = version
        self.isPrivate = isPrivate
    }
}

extension JobSpecification {
    /// The lowest version of the cluster's state format at which this job can be submitted.
    ///
    /// Agents that support only an older version would ignore one of the job's keys.
    package var requiredVersion: Int { extraKeys.values.reduce(versionOfFields) { max($0, $1.version) } }

    /// The state version that the job's fields require, not counting extra keys.
    ///
    /// Replicas of all releases must compute the same value. `JobKeyTests` checks it against the key declarations.
    private var versionOfFields: Int {
        if files.stageOut.contains(where: { $0.isOptional }) { return 12 }
        if !constraints.labelAlternatives.isEmpty || build?.options.usesCUDA != nil || build?.options.gitVersion != nil
        {
            return 12
        }
        if volumes.contains(where: { $0.isShared || $0.isExclusive }) { return 11 }
        if stack != nil { return 11 }
        if function?.runOn != nil || function?.lambdaTimeLimit != nil { return 11 }
        if volumes.contains(where: { $0.isFilledFromImage }) { return 11 }
        if files.inputs.contains(where: { $0.isReadOnly || $0.goesIntoVolume }) { return 11 }
        if hasExtraContainers || !instanceVolumes.isEmpty { return 11 }
        if resources.maxMemory != nil { return 11 }
        if !resources.licences.isEmpty { return 11 }
        if resources.gpuFallback != nil { return 11 }
        if usesProjectKeys { return 11 }
        if checkpoint.onConflict != nil { return 11 }
        if hasBareDeadline { return 11 }
        if imageDataset != nil { return 11 }
        if steps != nil { return JobStep.stateVersion }
        if files.readsPublicBucket || files.trigger?.isDICOMweb == true { return 11 }
        if files.trigger?.queue != nil { return 11 }
        if !constraints.excludedNodes.isEmpty { return 11 }
        if nestsContainers || build != nil { return 11 }
        if service?.routes.contains(where: { $0.options != ServiceRoute.Options() }) == true { return 11 }
        if service?.aliases.isEmpty == false || service?.portAliases.isEmpty == false { return 11 }
        if service?.restartsOnlyOnFailure == true { return 11 }
        if service?.acmeHosts.isEmpty == false { return 11 }
        if service?.readiness?.headers.isEmpty == false || service?.liveness?.headers.isEmpty == false { return 11 }
        if files.secrets.contains(where: { $0.mode != nil }) { return 11 }
        if service != nil || function != nil || after.contains(where: { $0.on == .ready }) { return 10 }
        if after.contains(where: { $0.on == .start }) { return 10 }
        let setup = container
        if gang != nil || isExclusive || setup.usesHostNetwork || !setup.devices.isEmpty { return 10 }
        if !setup.volumes.isEmpty { return 10 }
        if setup.stopsAllProcesses || setup.stopsAtTimeLimit || setup.requiresCPUs || files.expandsCommand { return 10 }
        if setup.logFile != nil || isIsolated || isPortable { return 10 }
        if files.usesStaging { return 10 }
        if usesDatasets { return 10 }
        if resources.givenGPUOptions != nil { return 10 }
        if hasFlow || hasSchedulingKeys || hasFiles || givenContainer != nil || notify != nil { return 9 }
        if !retries.finalExitCodes.isEmpty { return 9 }
        if !arguments.isEmpty { return 7 }
        // Keep these two checks in this order, although the lower version comes first. Version 6 checked in this order,
        // so its Raft logs may contain a job with both keys that was accepted at state version 5.
        if network != nil { return 5 }
        return checkpoint.spaceLimit == nil ? 1 : 6
    }
}

extension JobSpecification.ImageSource {
    /// Whether the file name is that of an Apptainer (Singularity) image.
    package var isSIF: Bool {
        switch self {
        case .ociFolder(let path, _), .ociArchive(let path, _), .rootArchive(let path):
            [".sif", ".simg"].contains(where: path.lowercased().hasSuffix)
        case .rootFolder, .registry, .dataset: false
        }
    }
}
