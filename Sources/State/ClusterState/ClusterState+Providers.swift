package import JobModel

// Who helps to bring a machine about.
extension ClusterState {
    /// The agents that administrators chose for a class, as far as they are there and have its provider.
    package func agents(for settings: ClassSettings) -> [NodeID] {
        settings.via.filter { name in
            guard let record = node(name), record.owner == nil || record.owner?.user == settings.owner else {
                return false
            }
            return record.state == .active && record.has(provider: settings.provider)
        }
    }

    /// The agents that can sign for a new machine, those of its site first; machines themselves are not asked.
    package func issuers(for settings: ClassSettings) -> [NodeID] { issuers(near: settings.site) }

    /// The agents that have an issuer, those of a site first.
    package func issuers(near site: SiteID) -> [NodeID] {
        let all = members.filter { $0.state == .active && $0.isIssuer && $0.machineRank == nil }
        return (all.filter { $0.site == site } + all.filter { $0.site != site }).map(\.node)
    }

    /// Where a new machine joins: at up to five nodes of its site that stay, gateways first.
    package func seeds(for settings: ClassSettings) -> [String] {
        settings.join.isEmpty ? seeds(at: settings.site) : settings.join
    }

    /// The addresses of up to five agents of a site, gateways first.
    package func seeds(at site: SiteID) -> [String] {
        let all = members.filter { $0.state == .active && $0.site == site && $0.machineRank == nil }
        return (all.filter { $0.role == .gateway } + all.filter { $0.role != .gateway }).prefix(5).map(\.address)
    }

    /// Why no machine of a class can be started now, with the remedy; nil when one can.
    package func obstacle(to settings: ClassSettings) -> String? {
        let why: String
        if agents(for: settings).isEmpty {
            let via = settings.via.map(\.rawValue).joined(separator: ", ")
            why = "no agent with provider \(settings.provider) is there. Start \(via), or name another with --via"
        } else if sites[settings.site].cutOffSince != nil {
            why = "site \(settings.site) is cut off. `godwit site show \(settings.site)` says more"
        } else if !settings.nodes.isEmpty {
            return nil
        } else if issuers(for: settings).isEmpty {
            why = "no agent can issue their certificates. Give one `identity.issuer`, from `godwit ca intermediate`"
        } else if settings.owner == nil, seeds(for: settings).isEmpty {
            why = "site \(settings.site) has no node to join at. Start its gateway, or name one with --join"
        } else {
            return nil
        }
        return "Class \(settings.name) starts no machines: \(why)."
    }
}
