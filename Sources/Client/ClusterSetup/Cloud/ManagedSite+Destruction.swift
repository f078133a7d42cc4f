import ClusterModel
import Providers

extension ManagedSite {
    /// Removes all that the cluster has in this cloud, also of sites and nodes that the file no longer lists.
    package func destroy() async throws(SetupFailure) {
        _ = try await ownResources()
        // A second round finds the machines that the cloud had not listed yet, and that held their network back.
        for isLast in [false, true] {
            // The permanent machines go first, because their autoscaler would replace the others.
            for owner in [owner, SiteProvider.machineOwner(owner)] {
                try await destroyMachines(of: owner) { _ in true }
            }
            do {
                try await remove(try await ownResources())
            } catch {
                let left = try await machines(of: owner) + machines(of: SiteProvider.machineOwner(owner))
                if isLast || left.isEmpty { throw error }
            }
        }
    }

    /// Destroys the machines with these names, and waits until the cloud no longer lists them.
    func destroyMachines(of owner: String, where isSelected: (String) -> Bool) async throws(SetupFailure) {
        var requested: [MachineIdentity: ContinuousClock.Instant] = [:]
        try await wait(for: "the removal of machines", within: limits.machine) { () -> Void? in
            // Without a token, a machine is not marked as this cluster's.
            let found = try await machines(of: owner).map(\.identity).filter {
                isSelected($0.name) && !$0.token.isEmpty
            }
            for machine in found where requested[machine].map({ $0 + limits.request <= .now }) ?? true {
                try await provider.destroy(machine)
                records.forget(machine.name, token: machine.token)
                requested[machine] = .now
            }
            guard found.isEmpty else {
                throw ProviderError(.uncertain, "the cloud still has \(found.map(\.name).joined(separator: ", "))")
            }
            return ()
        }
    }

    /// Removes resources in the order of their kinds, and waits until the cloud no longer lists them.
    ///
    /// A failure does not keep the others, except for the network, whose name says whose they are.
    func remove(_ resources: [CloudResource]) async throws(SetupFailure) {
        guard !resources.isEmpty else { return }
        let ids = Set(resources.map(\.id))
        try await wait(for: "the removal of resources", within: limits.request * 2) { () -> Void? in
            let left = try await ownResources().filter { ids.contains($0.id) }
            var failure: ProviderError?
            for kind in CloudResource.Kind.allCases {
                for resource in left where resource.kind == kind && (kind != .network || failure == nil) {
                    do throws(ProviderError) { try await provider.remove(resource, of: owner) } catch {
                        failure = failure ?? ProviderError(error.kind, "\(resource): \(error)")
                    }
                }
            }
            if let failure { throw failure }
            let rest = left.isEmpty ? [] : try await ownResources().filter { ids.contains($0.id) }
            guard let first = rest.first else { return () }
            throw ProviderError(.uncertain, "the cloud still has \(first)")
        }
    }
}
