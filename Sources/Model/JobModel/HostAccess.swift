/// The devices, host network access, nested containers and builds that a node's administrators allow jobs to use.
package struct HostAccess: Sendable, Equatable {
    /// The key of the node label that publishes these settings.
    package static let labelKey = "godwit-host-access"
    private static let networkEntry = "network"
    private static let nestingEntry = "nested-containers"
    private static let buildsEntry = "builds"

    /// The allowed devices, by CDI (Container Device Interface) name.
    ///
    /// A CDI kind allows all devices of that kind.
    package var devices: [String]
    /// Whether isolated jobs may use the host network.
    ///
    /// Jobs that are not isolated always may.
    package var allowsNetwork: Bool
    /// Whether jobs may start containers of their own.
    package var allowsNesting: Bool
    /// Whether the node can and may build images.
    package var allowsBuilds = false

    package init(devices: [String] = [], allowsNetwork: Bool = false, allowsNesting: Bool = false) {
        self.devices = devices
        self.allowsNetwork = allowsNetwork
        self.allowsNesting = allowsNesting
    }

    /// Reads the settings from a node's labels.
    package init(_ labels: [Label]) {
        let entries = labels.first { $0.key == Self.labelKey }?.value.split(separator: ",").map(String.init) ?? []
        self.init(
            devices: entries.filter { ![Self.networkEntry, Self.nestingEntry, Self.buildsEntry].contains($0) },
            allowsNetwork: entries.contains(Self.networkEntry),
            allowsNesting: entries.contains(Self.nestingEntry)
        )
        allowsBuilds = entries.contains(Self.buildsEntry)
    }

    /// The labels that publish the settings; empty if the node allows nothing.
    package var labels: [Label] {
        var entries = devices + (allowsNetwork ? [Self.networkEntry] : []) + (allowsNesting ? [Self.nestingEntry] : [])
        if allowsBuilds { entries.append(Self.buildsEntry) }
        return entries.isEmpty ? [] : [Label(key: Self.labelKey, value: entries.joined(separator: ","))]
    }

    /// Describes the first of the job's requests that the node denies, and the setting that would allow it.
    package func denial(of job: JobSpecification) -> String? {
        for name in job.container.devices
        where !devices.contains(where: { $0 == name || name.hasPrefix($0 + "=") }) {
            return "the device \(name) (`limits.devices`)"
        }
        if job.nestsContainers, !allowsNesting {
            return "nested containers, which Apptainer needs (`limits.nestedContainers`)"
        }
        if job.build != nil, !allowsBuilds {
            return "builds, which need buildah and `limits.builds` (see `godwitd doctor`)"
        }
        guard job.usesHostNetwork, job.needs(.isolation), !allowsNetwork else { return nil }
        return "isolated jobs on its own network (`limits.hostNetwork`)"
    }
}

extension JobSpecification {
    /// Whether the job asks for the host network even if it is a gang (multi-node job) or is isolated.
    package var usesHostNetwork: Bool { givenContainer?.usesHostNetwork == true }

    /// Whether the job starts containers of its own.
    package var nestsContainers: Bool { givenContainer?.nestsContainers == true }

    /// Whether the job asks for anything that ``HostAccess`` controls.
    package var needsHostAccess: Bool {
        usesHostNetwork || nestsContainers || givenContainer?.devices.isEmpty == false || build != nil
    }

    /// The reason why the job's settings rule out checkpoints and migration, or nil if they do not.
    package var checkpointBlocker: String? {
        if reusesContainer { return "it shares its container with other tasks (`array.reuse`)" }
        if givenContainer?.devices.isEmpty == false { return "the state of its `devices` cannot be saved" }
        if resources.gpuOptions.remoteProfile != nil { return "the state of a remote GPU cannot be saved" }
        if build != nil { return "it builds an image" }
        if hasExtraContainers { return "it has several containers (`init` or `sidecars`)" }
        if nestsContainers { return "it starts containers of its own (`nestedContainers`)" }
        return usesHostNetwork ? "its connections belong to the nodes (`hostNetwork`)" : nil
    }
}
