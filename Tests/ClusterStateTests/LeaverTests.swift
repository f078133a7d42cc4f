import ClusterState
import JobModel
import Testing

/// Ada is a member of `lab`, owns the dataset `scans`, and has a running job that reads it.
struct LeaverTests {
    private static let root = UserID(rawValue: "root")
    private static let lab = AccountID(rawValue: "lab")
    private static let scans = DatasetID(rawValue: "scans")
    private static let time = Bench.at(10)
    private static let revocation = Command.trust(
        .revoke(Revocation(.identity("spiffe://flock/user/ada"), by: root, time: time))
    )
    private static let enabling = Command.user(.disableUser(Bench.user, isDisabled: false, by: root, time: time))
    private static let disabling = Command.user(.disableUser(Bench.user, isDisabled: true, by: root, time: time))
    private var bench = Bench()

    init() {
        bench.apply(.node(.registerNode(Bench.registration(1) { $0.speaks = 11 })))
        bench.apply(Self.members([Bench.user]))
        let content = DatasetContent(manifest: String(repeating: "1", count: 64), size: .bytes(1), fileCount: 1)
        let dataset = Dataset(name: Self.scans, owner: Bench.user, created: Bench.start)
        bench.apply(.dataset(.createDataset(dataset, first: NewDatasetVersion(content, holder: Bench.node))))
        bench.submit(Self.job("runs"))
        bench.apply(Self.assignment(1))
        bench.begin()
        bench.started()
    }

    private static func job(_ name: String) -> JobSpecification {
        Bench.specification(name) {
            $0.scheduling.account = lab
            $0.datasets = [DatasetUse(DatasetReference(scans, 1), target: "/data")]
        }
    }

    private static func assignment(_ number: Int) -> Command {
        .job(.assign(job: Bench.id(number), node: Bench.node, reason: "It fits.", time: Bench.start))
    }

    private static func members(_ users: [UserID], of name: AccountID = lab) -> Command {
        .share(.setAccountShare(ShareAccount(name: name, members: users), by: root, time: time))
    }

    private static func token(_ digit: String) -> UserKey {
        UserKey(
            hash: String(repeating: digit, count: 64),
            kind: .token,
            user: Bench.user,
            role: .admin,
            created: Bench.at(11),
            expires: Bench.at(99)
        )
    }

    @Test(arguments: [disabling, revocation])
    mutating func aLockIsReversibleAndKeepsTheUsersOwnHolds(command: Command) {
        bench.checkpoint(at: 3)
        bench.submit(Self.job("held"), number: 2)
        bench.apply(.steer(.steer(JobControl(.hold, by: Bench.user, time: Self.time), jobs: [Bench.id(2)])))
        bench.apply(command)
        #expect(bench.job.shouldBeFrozen)
        bench.apply(Self.enabling)
        #expect(bench.job.state == .running)
        #expect(!bench.job.isOnHold)
        #expect(bench.job.checkpoints.good.count == 1)
        #expect(bench.state.job(Bench.id(2))?.blockers.hold?.by == Bench.user)
    }

    @Test mutating func aNewCertificateWorksAfterARevocationAndTheOldOneMakesNoKey() {
        bench.apply(Self.revocation)
        bench.submit(Self.job("new"), number: 2, at: 11)
        #expect(bench.state.job(Bench.id(2))?.isOnHold == false)
        var key = Self.token("a")
        key.authenticated = Bench.at(9)
        _ = bench.refusal(.user(.createKey(key)))
        key.authenticated = Bench.at(11)
        bench.apply(.user(.createKey(key)))
    }

    @Test mutating func aFormerMemberStartsNothing() {
        bench.submit(Self.job("assigned"), number: 2)
        bench.apply(Self.assignment(2))
        bench.apply(Self.members([]))
        bench.submit(Self.job("late"), number: 3)
        #expect(!bench.job.isPaused)
        #expect(bench.state.job(Bench.id(3))?.blockers.lock == .membershipEnded)
        _ = bench.refusal(.job(.begin(job: Bench.id(2), node: Bench.node, time: Self.time)))
        bench.apply(Self.members([Bench.user]))
        #expect(bench.state.topLevelJobs { $0.isOnHold }.isEmpty)
    }

    @Test mutating func closingAQueueHoldsTheWorkOfOtherAccounts() {
        var queue = JobQueue(name: QueueID(rawValue: "fast"))
        bench.apply(.share(.setQueue(queue, by: Self.root, time: Self.time)))
        bench.submit(Bench.specification("queued") { $0.scheduling.queue = queue.name }, number: 2)
        for accounts in [[Self.lab], []] {
            queue.accounts = accounts
            bench.apply(.share(.setQueue(queue, by: Self.root, time: Self.time)))
            #expect(bench.state.job(Bench.id(2))?.isOnHold == !accounts.isEmpty)
        }
    }

    @Test mutating func aGroupHasOnlyTheMembersOnItsList() {
        let namesake = UserID(rawValue: "lab")
        bench.apply(Self.members([]))
        let shares = bench.state.shares
        #expect(shares.account(Self.lab)?.hasMember(namesake) == false)
        #expect(throws: Refusal.self) {
            try shares.admit(Bench.specification(), of: namesake, isAdministrator: false, at: Self.time)
        }
        let personal = AccountID(rawValue: "ada")
        bench.apply(Self.members([Self.root], of: personal))
        #expect(bench.state.shares.account(personal)?.members == [Bench.user, Self.root])
        bench.apply(Self.members((0..<2000).map { UserID(rawValue: "u\($0)") }))
    }

    @Test(arguments: [root, nil])
    mutating func dataGoesOnlyOnRequestAndAfterTheWorkHasEnded(successor: UserID?) {
        var removal = UserRemoval(of: Bench.user, by: Self.root, time: Self.time)
        bench.apply(Self.disabling)
        _ = bench.refusal(.user(.removeUser(removal)))
        removal.successor = successor
        removal.deletesData = successor == nil
        bench.apply(.user(.removeUser(removal)))
        #expect(bench.state.resources(of: Bench.user).map(\.kind) == [.job, .dataset])
        bench.exited(.exited(code: 0), at: 11)
        bench.apply(.user(.removeUser(removal)))
        #expect(bench.state.datasets[Self.scans]?.owner == successor ?? Bench.user)
        #expect((bench.state.datasets[Self.scans]?.removed != nil) == removal.deletesData)
        #expect(bench.state.shares.account(Self.lab)?.members == [])
        #expect(bench.state.users[Bench.user]?.isDisabled == true)
    }

    @Test mutating func anInvitationEndsWithTheTokenThatMadeIt() {
        let key = Self.token("a")
        var invitation = Invitation(
            keyHash: String(repeating: "b", count: 64),
            cluster: ClusterID(rawValue: "flock"),
            authority: "",
            grant: .user(name: Self.root, role: "admin"),
            useLimit: 1,
            by: Bench.user,
            created: Self.time,
            expires: Bench.at(99)
        )
        invitation.origins = [UserKey.Origin.token(id: key.id).name]
        bench.apply(.user(.createKey(key)))
        bench.apply(.invitation(.createInvitation(invitation)))
        bench.apply(.user(.revokeKey(id: key.id, by: Self.root, time: Self.time)))
        #expect(bench.state.invitations[invitation.id]?.isRevoked == true)
        invitation.keyHash = String(repeating: "c", count: 64)
        _ = bench.refusal(.invitation(.createInvitation(invitation)))
    }
}
