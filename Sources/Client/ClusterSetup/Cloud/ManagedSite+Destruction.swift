import ClusterFile
import ClusterModel
import LinuxSystem
import Providers

extension ManagedSite {
    /// Removes all that the cluster has in this cloud, also of sites and nodes that the file no longer lists.
    package func destroy() async throws(SetupFailure) {
        _ = try await ownResources()
        bestEffort("forget a site's network") { try FileSystem.removeAll(records.networkMarker(of: site.name)) }
        // A second round finds the machines that the cloud had not listed yet, and that held their network back.
        for isLast in [false, true] {
            // The permanent machines go first, because their autoscaler would replace the others.
            var failures: [SetupFailure] = []
            for owner in [owner, SiteProvider.machineOwner(owner)] {
                do throws(SetupFailure) { try await destroyMachines(of: owner) { _ in true } } catch {
                    failures.append(error)
                }
            }
            try SetupFailure.throwIfAny(failures)
            do {
                try await remove(try await ownResources())
            } catch {
                let left = try await machines(of: owner) + machines(of: SiteProvider.machineOwner(owner))
                if isLast || left.isEmpty { throw error }
            }
        }
    }

    /// Destroys the machines with these names, and waits until the cloud no longer lists them.
    ///
    /// One that cannot be destroyed does not keep the others, which cost money too.
    func destroyMachines(of owner: String, where isSelected: (String) -> Bool) async throws(SetupFailure) {
        var requested: [MachineIdentity: ContinuousClock.Instant] = [:]
        try await wait(for: "the removal of machines", within: limits.machine) { () -> Void? in
            let found = try await machines(of: owner).map(\.identity).filter { isSelected($0.name) }
            var failure: ProviderError?
            for machine in found where requested[machine].map({ $0 + limits.request <= .now }) ?? true {
                do throws(ProviderError) { try await provider.destroy(machine) } catch {
                    failure = failure ?? ProviderError(error.kind, "machine \(machine.name): \(error)")
                    continue
                }
                records.forget(machine.name, token: machine.token)
                requested[machine] = .now
            }
            if let failure { throw failure }
            guard found.isEmpty else {
                throw ProviderError(.uncertain, "the cloud still has \(found.map(\.name).joined(separator: ", "))")
            }
            return ()
        }
    }

    /// Removes resources in the order of their kinds, and waits until the cloud no longer lists them.
    ///
    /// A failure keeps only the firewalls, which a foreign machine may need, and the network, whose name says whose
    /// they are.
    func remove(_ resources: [CloudResource]) async throws(SetupFailure) {
        guard !resources.isEmpty else { return }
        let ids = Set(resources.map(\.id))
        try await wait(for: "the removal of resources", within: limits.request * 2) { () -> Void? in
            let left = try await ownResources().filter { ids.contains($0.id) }
            var failure: ProviderError?
            for kind in CloudResource.Kind.allCases {
                if failure != nil, kind == .firewall || kind == .network { break }
                for resource in left where resource.kind == kind {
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
