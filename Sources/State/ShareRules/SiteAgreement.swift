package import JobModel
import StateCore

/// The terms on which the jobs of an account may run at a site.
package struct SiteAgreement: Sendable, Codable, Equatable {
    /// The most sites of one account.
    package static let limit = 64

    package var site: SiteID
    /// The account's jobs and machines go to the site with the highest preference first; -100 to 100.
    package var preference: Int
    /// The most vCPUs that the account's jobs may request at the site at once; nil means unlimited.
    package var vcpus: VCPUCount?
    /// The same limit for GPUs, of which a shared one counts as a fraction.
    package var gpus: Double?

    package init(site: SiteID, preference: Int = 0, vcpus: VCPUCount? = nil, gpus: Double? = nil) {
        self.site = site
        self.preference = preference
        self.vcpus = vcpus
        self.gpus = gpus
    }

    /// The limits as a quota.
    package var quota: Quota { Quota(vcpus: vcpus, gpus: gpus) }
    /// Whether the agreement limits any resource.
    package var hasLimit: Bool { vcpus != nil || gpus != nil }

    /// The limits in words, such as `8.00 vCPUs and 1 GPU at site cloud`.
    package var limitText: String {
        let all = [Amounts(vcpus: .infinity), Amounts(gpus: .infinity)].compactMap(quota.limitExceeded)
        return "\(all.isEmpty ? "any amount" : all.joined(separator: " and ")) at site \(site)"
    }

    /// The first limit that a job would exceed beside what is held; a resource that it does not need is ignored.
    package func limitExceeded(by demand: Amounts, beside held: Amounts = .zero) -> String? {
        quota.limitExceeded(by: Amounts(vcpus: held.vcpus + demand.vcpus))
            ?? quota.limitExceeded(by: Amounts(gpus: demand.gpus > 0 ? held.gpus + demand.gpus : 0))
    }
}

extension ShareAccount {
    /// Whether the account's jobs may run at a site.
    package func allows(_ site: SiteID) -> Bool { sites == nil || agreement(at: site) != nil }

    /// The account's agreement with a site, if it has one.
    package func agreement(at site: SiteID) -> SiteAgreement? { sites?.first { $0.site == site } }

    /// The account's preference for a site, which is 0 without an agreement.
    package func preference(for site: SiteID) -> Int { agreement(at: site)?.preference ?? 0 }

    /// Whether the account prefers some of its sites to others.
    package var ranksSites: Bool { sites?.contains { $0.preference != sites?.first?.preference } ?? false }

    func checkSites() throws(Refusal) {
        guard let sites else { return }
        try require((1...SiteAgreement.limit).contains(sites.count), "Give 1 to \(SiteAgreement.limit) sites.")
        for (index, agreement) in sites.enumerated() {
            let name = agreement.site.rawValue
            try require(isDNSLabel(name), "'\(name.prefix(70))' cannot be a site: use 1 to 63 of a-z, 0-9 and -.")
            try require(index == 0 || sites[index - 1].site < agreement.site, "Name site \(name) only once.")
            try require((-100...100).contains(agreement.preference), "The preference for \(name) must be -100 to 100.")
            try require(
                [agreement.vcpus?.rawValue, agreement.gpus].allSatisfy { (0...1e9).contains($0 ?? 0) },
                "The limits at site \(name) must be 0 to 1000000000."
            )
        }
    }

    /// Refuses a job that none of the account's sites would ever take.
    func requireSite(for job: JobSpecification) throws(Refusal) {
        guard let sites else { return }
        let named = job.constraints.sites
        let usable = sites.filter { named.isEmpty || named.contains($0.site) }
        let remedy = "have an administrator change that with `godwit account set \(name) --site`."
        try require(
            !usable.isEmpty,
            "Account '\(name)' may use only these sites: \(sites.map(\.site.rawValue).joined(separator: ", ")). Name one "
                + "of them in `constraints.site`, or \(remedy)"
        )
        let demand = Amounts(job.resources).totalForGang(job.gang?.spansSites == true ? 1 : job.memberCount)
        try require(
            usable.contains { $0.limitExceeded(by: demand) == nil },
            "The job could never start: account '\(name)' may have \(usable.map(\.limitText).joined(separator: ", ")). Ask "
                + "for less, or \(remedy)"
        )
    }
}
