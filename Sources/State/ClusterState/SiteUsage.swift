package import JobModel

/// The agreements of accounts with sites, and what each account holds at its sites.
package struct SiteUsage: Sendable {
    /// Why an account's job may not go to a site.
    package enum Denial: Sendable, Equatable {
        /// The account may use only these other sites.
        case otherSites([SiteID])
        /// The job would exceed this limit, such as `8.00 vCPUs`.
        case limit(String)
    }

    private struct Key: Hashable {
        var account: AccountID
        var site: SiteID
    }

    private struct Holding {
        var total = Amounts.zero
        var jobs: Set<JobID> = []
    }

    /// The agreements of each account that differs from `default`; an empty list allows every site.
    private var agreements: [AccountID: [SiteAgreement]] = [:]
    private let defaultAgreements: [SiteAgreement]
    /// Nil if limits are not checked.
    private var holdings: [Key: Holding]?

    /// Knows only which sites each account may use; nil if no account has agreements.
    package init?(withoutLimits shares: ShareTable) {
        defaultAgreements = shares.account(ShareAccount.defaultName)?.sites ?? []
        for account in shares.accounts where (account.sites ?? []) != defaultAgreements {
            agreements[account.name] = account.sites ?? []
        }
        if agreements.isEmpty, defaultAgreements.isEmpty { return nil }
    }

    /// Counts the placed jobs of the accounts that have agreements; nil if there is no such account.
    package init?(in state: ClusterState) {
        self.init(withoutLimits: state.shares)
        holdings = [:]
        for job in state.jobs(in: .active) where restricts(job.shareAccount) {
            for node in job.occupiedNodes {
                guard let site = state.node(node)?.site else { continue }
                add(job.id, of: job.shareAccount, job.demand, at: site)
            }
        }
    }

    /// Whether an account may use only some sites.
    package func restricts(_ account: AccountID) -> Bool { !sites(of: account).isEmpty }

    private func sites(of account: AccountID) -> [SiteAgreement] { agreements[account] ?? defaultAgreements }

    /// Counts a job at a site, unless it counts there already.
    package mutating func add(_ job: JobID, of account: AccountID, _ demand: Amounts, at site: SiteID) {
        let key = Key(account: account, site: site)
        guard holdings?[key, default: Holding()].jobs.insert(job).inserted == true else { return }
        holdings?[key]?.total += demand
    }

    /// What an account's jobs hold at a site.
    package func held(by account: AccountID, at site: SiteID) -> Amounts {
        holdings?[Key(account: account, site: site)]?.total ?? .zero
    }

    /// Why a job may not go to a site, or nil; a limit does not keep a job from moving within its site.
    package func denial(of job: JobID, in account: AccountID, _ demand: Amounts, at site: SiteID) -> Denial? {
        let sites = sites(of: account)
        guard !sites.isEmpty else { return nil }
        guard let agreement = sites.first(where: { $0.site == site }) else { return .otherSites(sites.map(\.site)) }
        guard let holdings, holdings[Key(account: account, site: site)]?.jobs.contains(job) != true else { return nil }
        return agreement.limitExceeded(by: demand, beside: held(by: account, at: site)).map(Denial.limit)
    }
}

extension ClusterState {
    /// Refuses a migration against an account's agreements, since several planners choose destinations at once.
    func requireAgreement(for command: MigrationCommand) throws(Refusal) {
        guard case .beginMigration(let order) = command, let job = job(order.job), let site = node(order.to)?.site,
            shares.effectiveSettings(of: job.shareAccount).sites != nil,
            SiteUsage(in: self)?.denial(of: job.id, in: job.shareAccount, job.demand, at: site) != nil
        else { return }
        throw Refusal(
            .conflict,
            "Account '\(job.shareAccount)' may run no further job at site \(site). Choose a node at another site."
        )
    }
}
