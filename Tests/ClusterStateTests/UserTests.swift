import ClusterState
import Foundation
import JobModel
import Testing

/// Keys end when they should, and a login gets what the mappings say and nothing else.
struct UserTests {
    private static let issuer = "https://sso.example.org"
    private static let bo = UserID(rawValue: "bo-lab")
    private static let physics = AccountID(rawValue: "physics")
    private var bench = Bench()
    private var provider = LoginProvider(name: "lab", issuer: issuer, clientID: "godwit")
    private var count = 0

    init() {
        bench.apply(.share(.setAccountShare(ShareAccount(name: Self.physics), by: Bench.user, time: Bench.at(0))))
        provider.membershipLifetime = .seconds(100_000)
        provider.mappings = [GroupMapping(group: "physics", role: .submit), GroupMapping(group: "ops", role: .admin)]
        provider.mappings[0].account = Self.physics
        configure { _ in }
    }

    private var users: UserTable { bench.state.users }

    private mutating func configure(_ change: (inout LoginProvider) -> Void) {
        change(&provider)
        bench.apply(.user(.setLoginProvider(provider, by: Bench.user, time: Bench.at(0))))
    }

    private mutating func hash() -> String {
        count += 1
        return String(String(repeating: "\(count)f", count: 32).prefix(64))
    }

    private mutating func login(_ subject: String = "1", groups: [String] = ["physics"], at time: Double = 1) -> Login {
        var login = Login(
            issuer: Self.issuer,
            subject: subject,
            tokenHash: hash(),
            tokenExpires: Bench.at(time + 600),
            keyHash: hash(),
            time: Bench.at(time)
        )
        (login.name, login.email, login.groups) = ("Bo", "bo@example.org", groups)
        return login
    }

    @discardableResult
    private mutating func logIn(
        _ subject: String = "1",
        groups: [String] = ["physics"],
        at time: Double = 1
    ) -> UserKey? {
        let login = login(subject, groups: groups, at: time)
        bench.apply(.user(.logIn(login)))
        return users.key(hash: login.keyHash, at: login.time)
    }

    @discardableResult
    private mutating func token(of user: UserID = bo, _ change: (inout UserKey) -> Void = { _ in }) -> String {
        var key = UserKey(
            hash: hash(),
            kind: .token,
            user: user,
            role: .admin,
            created: Bench.at(2),
            expires: Bench.at(1e6)
        )
        change(&key)
        bench.apply(.user(.createKey(key)))
        return key.id
    }

    private func permissions(_ id: String) -> UserPermissions? {
        users.credentials(at: Bench.at(5)).first { $0.key.id == id }?.permissions
    }

    private mutating func schedule() -> JobID {
        var job = Submission(
            id: Bench.id(1),
            specification: Bench.specification("nightly") { $0.schedule = .init(when: "R//PT10M") },
            submitter: Self.bo,
            time: Bench.at(2)
        )
        job.flow = Flow()
        job.flow?.schedule = ScheduleStatus(due: Bench.at(600), zone: nil)
        bench.apply(.job(.submit(job)))
        return job.id
    }

    private mutating func disable(_ isDisabled: Bool) {
        bench.apply(.user(.disableUser(Self.bo, isDisabled: isDisabled, by: Bench.user, time: Bench.at(3))))
    }

    @Test mutating func `A key may do what its role and its user's present role both allow`() {
        logIn()
        var tokens: [String] = []
        for role in [UserRole.read, .submit, .admin] { tokens.append(token { $0.role = role }) }
        let ofJob = UserKey(
            hash: hash(),
            kind: .token,
            user: Self.bo,
            role: .submit,
            created: .epoch,
            expires: Bench.at(9)
        )
        let table: [(UserRole, [UserPermissions])] = [
            (.read, [.read, .view, .read]), (.submit, [.view, .submit, .submit]), (.admin, [.read, .submit, .admin]),
        ]
        for (role, expected) in table {
            configure { $0.mappings[0].role = role }
            let found = tokens.compactMap(permissions)
            #expect(found == expected)
            let credentials = users.credentials(at: Bench.at(5), jobTokens: [ofJob])
            #expect(credentials.first?.permissions == expected[1])
        }
    }

    @Test mutating func `The roles call and read give each other nothing`() {
        logIn()
        let reader = token { $0.role = .read }
        let submitter = token { $0.role = .submit }
        #expect(bench.state.version == 10)
        let caller = token { $0.role = .call }
        #expect(bench.state.version == 11)
        #expect(permissions(caller) == UserPermissions.call)
        configure { $0.mappings[0].role = .read }
        #expect(permissions(caller) == nil)
        configure { $0.mappings[0].role = .call }
        #expect(permissions(reader) == nil)
        #expect(permissions(submitter) == UserPermissions.call)
    }

    @Test func `The role call waits until all agents know it`() {
        var provider = provider
        provider.mappings[0].role = .call
        #expect(UserCommand.setLoginProvider(provider, by: Bench.user, time: .epoch).requiredVersion == 11)
        let invitation = Invitation(
            keyHash: "",
            cluster: ClusterID(rawValue: "flock"),
            authority: "",
            grant: .user(name: Self.bo, role: UserRole.call.rawValue),
            useLimit: 1,
            by: Bench.user,
            created: .epoch,
            expires: Bench.at(9)
        )
        #expect(InvitationCommand.createInvitation(invitation).requiredVersion == 11)
    }

    @Test(arguments: [nil, false, true] as [Bool?])
    mutating func `A read-only session sees all only if the maker of its link did`(makerSeesAll: Bool?) throws {
        let id = token {
            $0.kind = .link
            $0.role = .read
            $0.sessionExpires = $0.expires
            $0.makerSeesAll = makerSeesAll
        }
        let link = try #require(users.effectiveKey(id))
        let session = hash()
        bench.apply(.user(.openSession(link: link.hash, keyHash: session, time: Bench.at(3))))
        let expected: UserPermissions = makerSeesAll == true ? .read : .view
        #expect(permissions(UserKey.id(of: session)) == expected)
        #expect(bench.state.version == (makerSeesAll == nil ? 10 : 11))
    }

    @Test mutating func `A read-only token from before version 11 is limited by what made it`() {
        logIn(groups: ["ops"])
        for user in [Self.bo, Bench.user] {
            for (role, expected) in [(UserRole.submit, UserPermissions.view), (.admin, .read)] {
                let maker = token(of: user) { $0.role = role }
                let made = token(of: user) {
                    $0.role = .read
                    $0.origins = [.token(id: maker)]
                }
                #expect(permissions(made) == expected)
            }
        }
    }

    @Test mutating func `An invitation needs its maker's present role`() {
        let invitation = Invitation(
            keyHash: hash(),
            cluster: ClusterID(rawValue: "flock"),
            authority: "",
            grant: .user(name: UserID(rawValue: "new"), role: "admin"),
            useLimit: 1,
            by: Self.bo,
            created: Bench.at(2),
            expires: Bench.at(100)
        )
        logIn(groups: ["ops"])
        #expect(bench.state.refusal(forCreatorOf: invitation) == nil)
        logIn(groups: ["physics"], at: 3)
        #expect(bench.state.refusal(forCreatorOf: invitation) != nil)
    }

    @Test mutating func theFirstLoginCreatesAHome() {
        var storage = VolumeStorage(name: "homes", path: "/homes")
        (storage.nodes.nodes, storage.homeQuota) = ([Bench.node], .gibibytes(1))
        bench.register(1)
        bench.apply(.volume(.setVolumeStorage(storage: storage, by: Bench.user, time: Bench.at(0))))
        logIn()
        logIn(at: 2)
        #expect(bench.state.volumes.all.map(\.id) == [VolumeID("home", of: Self.bo)])
    }

    @Test mutating func `Without a mapped group nobody gets in, and only a mapping makes an administrator`() {
        #expect(logIn(groups: ["admin", "physics/guests", "Physics"]) == nil && users.records.isEmpty)
        #expect(logIn()?.role == .submit)
        #expect(logIn(groups: ["physics", "ops"])?.role == .admin)
    }

    @Test mutating func `A person is an issuer and a subject, whatever the name and the address are`() {
        #expect(logIn("1")?.user == Self.bo)
        #expect(logIn("2")?.user.rawValue == "bo2-lab")
        var renamed = login("1")
        (renamed.name, renamed.email) = ("ada", "ada@example.org")
        bench.apply(.user(.logIn(renamed)))
        #expect(users.key(hash: renamed.keyHash, at: renamed.time)?.user == Self.bo)
    }

    @Test mutating func `A new user inherits nothing from a local user`() {
        let account = UnixUser(uid: 1000, gid: 1000)
        bench.apply(.access(.setAccount(account, user: Self.bo, by: Bench.user, time: Bench.at(0))))
        let named = ShareAccount(name: AccountID(rawValue: "bo2-lab"))
        bench.apply(.share(.setAccountShare(named, by: Bench.user, time: Bench.at(0))))
        #expect(logIn()?.user.rawValue == "bo3-lab")
    }

    @Test(arguments: ["", "Ada Lovelace", "ada@example.org", "--", "<b>é</b>", String(repeating: "a-", count: 99)])
    func `Any name from a provider gives a valid user name`(wanted: String) {
        #expect(
            provider.userNames(for: wanted).prefix(2).allSatisfy {
                isDNSLabel($0.rawValue) && $0.rawValue.hasSuffix("-lab")
            }
        )
    }

    @Test mutating func `The first login gives account, quota and Unix user, or nothing at all`() {
        configure {
            ($0.unixUsers, $0.setupJob) = (2000...2001, .init(text: "name: a", owner: Bench.user))
            $0.mappings[0].quota = Quota(jobs: 2)
        }
        logIn()
        #expect(bench.state.shares.account(Self.physics)?.members == [Self.bo])
        #expect(bench.state.shares.account(AccountID(rawValue: "bo-lab"))?.quota.jobs == 2)
        #expect(bench.state.access.unixUser(of: Self.bo) == UnixUser(uid: 2000, gid: 2000))
        #expect(users[Self.bo]?.membership?.setup == .pending)
        bench.apply(.access(.setAccount(nil, user: Self.bo, by: Bench.user, time: Bench.at(1))))
        #expect(logIn("2").flatMap { bench.state.access.unixUser(of: $0.user) }?.uid == 2001)
        let third = login("3")
        #expect(bench.refusal(.user(.logIn(third)))?.code == .exhausted)
    }

    @Test mutating func `A Unix ID from a claim must be within the range`() {
        configure { ($0.unixUsers, $0.uidClaim) = (2000...2999, "uidNumber") }
        var login = login()
        for uid: UInt32? in [nil, 0, 3000] {
            login.uid = uid
            #expect(bench.refusal(.user(.logIn(login)))?.code == .invalid)
        }
        login.uid = 2345
        bench.apply(.user(.logIn(login)))
        #expect(bench.state.access.unixUser(of: Self.bo)?.uid == 2345)
    }

    @Test mutating func `An ID token works once, also after a snapshot`() throws {
        var login = login()
        bench.apply(.user(.logIn(login)))
        bench.apply(.user(.logIn(login)))
        var restored = try JSONDecoder().decode(ClusterState.self, from: JSONEncoder().encode(bench.state))
        #expect(restored.users == users)
        login.keyHash = hash()
        #expect(restored.apply(.user(.logIn(login))).refusal?.code == .conflict)
    }

    @Test mutating func `A token's role and accounts fall with its owner's groups`() {
        logIn(groups: ["physics", "ops"])
        let id = token()
        #expect(users.effectiveKey(id)?.role == .admin)
        configure { $0.mappings.removeLast() }
        #expect(users.effectiveKey(id)?.role == .submit)
        #expect(logIn(groups: []) == nil && users.effectiveKey(id) == nil)
        #expect(bench.state.shares.account(Self.physics)?.members == [])
        logIn()
        #expect(users.effectiveKey(id) == nil)
    }

    @Test mutating func `A lapse ends tokens and holds schedules until the next login`() {
        logIn()
        let (id, job) = (token(), schedule())
        // Before any leader has said so.
        #expect(users.keys(at: Bench.at(100_001)).isEmpty)
        bench.apply(.user(.lapseMemberships(time: Bench.at(100_000))))
        #expect(bench.state.job(job)?.blockers.hold == nil)
        bench.apply(.user(.lapseMemberships(time: Bench.at(100_001))))
        #expect(bench.state.job(job)?.blockers.hold != nil)
        logIn(at: 100_002)
        #expect(bench.state.job(job)?.blockers.hold == nil && users.effectiveKey(id) == nil)
    }

    @Test mutating func `A disabled user has no keys and gets none`() {
        logIn()
        let (id, job) = (token(), schedule())
        disable(true)
        #expect(logIn() == nil && users.keys(at: Bench.at(3)).isEmpty && bench.state.job(job)?.blockers.hold != nil)
        disable(false)
        #expect(users.effectiveKey(id) == nil && bench.state.job(job)?.blockers.hold == nil)
        #expect(
            bench.refusal(.user(.disableUser(Bench.user, isDisabled: true, by: Bench.user, time: Bench.at(4)))) != nil
        )
    }

    @Test(arguments: [true, false])
    mutating func `The token of a job does not return with its owner's access`(isDisabled: Bool) {
        let (id, time) = (Bench.id(1), Bench.at(2))
        logIn()
        var job = Submission(id: id, specification: Bench.specification("a"), submitter: Self.bo, time: time)
        job.token = UserKey(hash: "", kind: .token, user: Self.bo, role: .submit, created: time, expires: time)
        bench.apply(.job(.submit(job)))
        logIn(at: 2)
        #expect(bench.state.job(id)?.token != nil)
        if isDisabled { disable(true) } else { logIn(groups: [], at: 3) }
        disable(false)
        #expect(logIn(at: 4) != nil)
        #expect(bench.state.job(id)?.token == nil)
    }

    @Test mutating func `A revocation ends the keys that go back to it`() {
        let ofCertificate = token(of: Bench.user) { $0.origins = [UserKey.Origin(serial: "01f")] }
        let parent = token(of: Bench.user)
        let child = token(of: Bench.user) { $0.origins = [.token(id: parent)] }
        let other = token(of: Bench.user)
        let serial = Revocation(.certificate(serial: "1f", issuer: "ab"), by: Bench.user, time: Bench.at(3))
        bench.apply(.trust(.revoke(serial)))
        #expect(users.effectiveKey(ofCertificate) == nil && users.effectiveKey(child) != nil)
        bench.apply(.user(.revokeKey(id: parent, by: Bench.user, time: Bench.at(3))))
        #expect(users.keys(at: Bench.at(3)).map(\.id) == [other])
        bench.apply(
            .trust(.revoke(Revocation(.identity("spiffe://flock/user/ada"), by: Bench.user, time: Bench.at(4))))
        )
        #expect(users.keys(at: Bench.at(3)).isEmpty)
    }

    @Test mutating func `A link opens one session, and a token none`() throws {
        let id = token(of: Bench.user) {
            ($0.kind, $0.expires, $0.sessionExpires) = (.link, Bench.at(300), Bench.at(900))
        }
        let other = token(of: Bench.user)
        let (link, plain) = (try #require(users.effectiveKey(id)).hash, try #require(users.effectiveKey(other)).hash)
        let (first, second) = (hash(), hash())
        #expect(bench.refusal(.user(.openSession(link: plain, keyHash: first, time: Bench.at(3)))) != nil)
        #expect(bench.refusal(.user(.openSession(link: link, keyHash: first, time: Bench.at(300)))) != nil)
        bench.apply(.user(.openSession(link: link, keyHash: first, time: Bench.at(3))))
        #expect(users.key(hash: first, at: Bench.at(899))?.kind == .session)
        #expect(bench.refusal(.user(.openSession(link: link, keyHash: second, time: Bench.at(4)))) != nil)
    }

    @Test mutating func `A renewable token outlives its first lifetime, until its user is disabled`() {
        let id = token { $0.isRenewable = true }
        let plain = token()
        #expect(bench.state.version == 11)
        #expect(bench.refusal(.user(.renewKey(id: plain, time: Bench.at(9)))) != nil)
        #expect(bench.refusal(.user(.renewKey(id: id, time: Bench.at(1e6)))) != nil)
        let end = Bench.at(9) + UserKey.lifetimeLimit
        bench.apply(.user(.renewKey(id: id, time: Bench.at(9))))
        #expect(users.keys(at: Bench.at(2e6)).map(\.id) == [id])
        #expect(users.effectiveKey(id)?.grantLimit == end)
        bench.apply(.user(.renewKey(id: id, time: Bench.at(3600))))
        #expect(users.effectiveKey(id)?.expires == end)
        disable(true)
        disable(false)
        #expect(bench.refusal(.user(.renewKey(id: id, time: Bench.at(1e5)))) != nil)
    }

    @Test mutating func `The oldest login makes room for a new one`() throws {
        let first = logIn(at: 1)
        for _ in 0..<UserTable.keyLimitPerUser { logIn(at: 2) }
        #expect(users.keys(at: Bench.at(2)).count == UserTable.keyLimitPerUser)
        #expect(users.effectiveKey(try #require(first).id) == nil)
    }
}
