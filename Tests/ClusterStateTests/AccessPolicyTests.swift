import JobModel
import ClusterState
import FoundationEssentials
import Testing

/// What the leader lets a job have.
struct AccessPolicyTests {
    private let ada = UserID(rawValue: "ada")
    private let bob = UserID(rawValue: "bob")
    private let account = UnixUser(uid: 1000, gid: 100, groups: [44])
    private var state = ClusterState()

    init() {
        change(.setGates([.paths], closed: true, by: ada, time: .epoch))
        change(.setAccount(account, user: bob, by: ada, time: .epoch))
        for path in [
            AllowedPath("/data/"), .init("/data/bob", isWritable: true, user: bob), .init("/ada", user: ada),
            .init("/\u{E9}"),
        ] {
            change(.allowPath(path, by: ada, time: .epoch))
        }
    }

    private mutating func change(_ command: AccessCommand) { #expect(refusal(command) == nil) }

    private mutating func refusal(_ command: AccessCommand) -> Refusal.Code? {
        state.apply(.access(command)).refusal?.code
    }

    private func job(
        _ image: JobSpecification.ImageSource = .registry(reference: "docker://a"),
        mounting path: String? = nil,
        writes: Bool = false
    ) -> JobSpecification {
        var job = JobSpecification(name: "a", kind: .batch, image: image)
        job.mounts = path.map { [.init(source: $0, target: "/in", isReadOnly: !writes)] } ?? []
        return job
    }

    private func denial(_ job: JobSpecification) -> String? {
        do { _ = try state.access.admit(job, of: bob) } catch { return "\(error)" }
        return nil
    }

    @Test(arguments: ["/", "/database", "/data/../etc", "/ada", "/e\u{301}"])
    func `A path beside the allowed ones is refused for every use`(path: String) {
        let images: [JobSpecification.ImageSource] = [
            .rootFolder(path: path), .rootArchive(path: path), .ociFolder(path: path, reference: nil),
            .ociArchive(path: path, reference: nil),
        ]
        for job in images.map({ job($0) }) + [job(mounting: path)] {
            #expect(denial(job)?.contains(job.runsOnNodeFiles ? "may not use the node's own" : "may not use") == true)
        }
    }

    @Test func `Nested containers need a job that runs as an ordinary Unix user`() throws {
        var nested = job(mounting: "/data")
        try nested.checkNesting(boundTo: nil)
        nested.container.nestsContainers = true
        try nested.checkNesting(boundTo: account)
        for unixUser: UnixUser? in [nil, UnixUser(uid: 0, gid: 0), UnixUser.forOwnNodes] {
            #expect(throws: AccessDenial.self) { try nested.checkNesting(boundTo: unixUser) }
        }
        nested.mounts = []
        #expect(throws: AccessDenial.self) { try nested.checkNesting(boundTo: account) }
    }

    @Test func `Only a job with paths is bound to the account`() throws {
        #expect(try state.access.admit(job(), of: bob) == nil)
        #expect(try state.access.admit(job(mounting: "/data/bob/out", writes: true), of: bob) == account)
        #expect(denial(job(mounting: "/data", writes: true))?.contains("--user bob --writable") == true)
        #expect(throws: AccessDenial.self) { try state.access.admit(job(mounting: "/ada"), of: ada) }
    }

    @Test func `A job that sees the node is nobody else, and an unpacked one is anybody`() {
        var (mounted, unpacked) = (job(mounting: "/data"), job(.rootArchive(path: "/data/a.tar")))
        (mounted.user, unpacked.user) = ("1000:0", "0")
        #expect(denial(mounted)?.contains("runs as 1000:100") == true)
        mounted.user = "1000"
        #expect(denial(mounted) == nil && denial(unpacked) == nil)
    }

    @Test(arguments: ["oci:/data/a", "dir:///data", "docker-daemon:a:1", "containers-storage:a"])
    mutating func `Transports that read the node are refused until the gate is open`(reference: String) {
        #expect(denial(job(.registry(reference: reference)))?.contains("admin role") == true)
        change(.setGates([.paths], closed: false, by: ada, time: .epoch))
        #expect(denial(job(.registry(reference: reference))) == nil)
    }

    @Test func `A remedy can be pasted into a shell`() {
        #expect(denial(job(mounting: "/it's; here"))?.contains(#"add '/it'\''s; here' --user"#) == true)
    }

    @Test mutating func `What is taken back holds for jobs that were accepted before`() throws {
        let (id, job) = (JobID(rawValue: "a"), job(mounting: "/data/in"))
        _ = state.apply(
            .job(.submit(Submission(id: id, specification: job, submitter: bob, time: .epoch, account: account)))
        )
        state = try JSONDecoder().decode(ClusterState.self, from: JSONEncoder().encode(state))
        let record = try #require(state.job(id))
        try state.securityContext(of: record)?.check(job)
        let commands: [AccessCommand] = [
            .withdrawPath("/data", user: nil, by: ada, time: .epoch),
            .setAccount(nil, user: bob, by: ada, time: .epoch),
            .setAccount(UnixUser(uid: 1000, gid: 100), user: bob, by: ada, time: .epoch),
        ]
        for command in commands {
            var after = state
            _ = after.apply(.access(command))
            #expect(throws: AccessDenial.self) { try after.securityContext(of: record)?.check(job) }
        }
    }

    @Test mutating func `What cannot be meant changes nothing`() {
        let before = state
        for path in ["", "data", "/a/../b", "/a\0", "/" + String(repeating: "a", count: 1024)] {
            #expect(refusal(.allowPath(AllowedPath(path), by: ada, time: .epoch)) == .invalid)
        }
        #expect(refusal(.setAccount(UnixUser(uid: .max, gid: 1), user: bob, by: ada, time: .epoch)) == .invalid)
        #expect(refusal(.withdrawPath("/data", user: bob, by: ada, time: .epoch)) == .notFound)
        #expect(state == before)
    }

    @Test mutating func `The node's own programs need leave, a closed gate and an account that is not root`() {
        let script = job(.rootFolder(path: "/"))
        #expect(denial(script)?.contains("access scripts --on-nodes") == true)
        change(.setScripts(ScriptRules(runsOnNodes: true), by: ada, time: .epoch))
        #expect(denial(script) == nil)
        let folders = state.access.securityContext(of: bob, boundTo: account).implicitMounts(inAdditionTo: [])
        #expect(folders.filter { !$0.isReadOnly }.map(\.source) == ["/data/bob"])
        #expect(!folders.contains { $0.source == "/ada" })
        change(.setGates([.paths], closed: false, by: ada, time: .epoch))
        #expect(denial(script) != nil)
        change(.setGates([.paths], closed: true, by: ada, time: .epoch))
        change(.setAccount(UnixUser(uid: 0, gid: 0), user: bob, by: ada, time: .epoch))
        #expect(denial(script) != nil)
    }

    @Test func `Output goes only where its user may write`() {
        for (folder, words) in [("/data/bob/out", nil), ("/data/out", "not write"), ("/etc", "may not use")] {
            var job = job()
            job.files.output = JobOutput(.folder(path: folder))
            #expect(words.map { denial(job)?.contains($0) == true } ?? (denial(job) == nil), "\(folder)")
        }
    }
}
