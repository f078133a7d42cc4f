import LinuxSystem
import Testing

@testable import FileJournal

@Suite(.serialized, .timeLimit(.minutes(5))) struct MountIdentitiesTests {
    /// Dumps a job on its node, and asks another node that has `source` at the same target.
    private func substitutes(
        for job: TrackedShell,
        source: String,
        isReadOnly: Bool = false,
        isRequested: Bool = true
    ) throws -> Set<String> {
        func folders(_ source: String) -> [MountedFolder] {
            [MountedFolder(source: source, target: job.data, isReadOnly: isReadOnly, isRequested: isRequested)]
        }
        try MountIdentities(folders(job.data), user: nil, journals: job.store["job"], isTracked: true)
            .write(to: job.folder, job: "job")
        let identities = try #require(try MountIdentities(images: job.folder, job: "job"))
        return try identities.substitutes(among: folders(source), user: nil, journals: otherNode(of: job))
    }

    private func otherNode(of job: TrackedShell) -> JobJournals {
        JournalStore(stateFolder: job.folder + "/other-node")["job"]
    }

    @Test("a folder that the job has written must be the very same, whatever its names")
    func written() async throws {
        let job = try await TrackedShell(prepared: "mkdir in out")
        try await job.run("echo 1 >out/1")
        try await job.outside("cp -a . ../copy")
        #expect(try substitutes(for: job, source: job.data) == [])
        #expect(throws: OtherFolder(source: job.folder + "/copy", difference: .identity)) {
            try substitutes(for: job, source: job.folder + "/copy")
        }
    }

    @Test("the signature in the replica proves a folder whose handle differs between nodes, and no other")
    func signed() async throws {
        let job = try await TrackedShell(survives: true)
        try await job.run("echo 1 >result")
        let folders = { [MountedFolder(source: $0, target: job.data, isReadOnly: false, isRequested: true)] }
        let identities = try MountIdentities(folders(job.data), user: nil, journals: job.store["job"], isTracked: true)
        try await job.outside("cd ..; mv data other; mkdir data")
        #expect(try identities.substitutes(among: folders(job.data), user: nil, journals: otherNode(of: job)) == [])
        try await job.outside("cd ..; mkdir third")
        #expect(throws: OtherFolder.self) {
            try identities.substitutes(among: folders(job.folder + "/third"), user: nil, journals: otherNode(of: job))
        }
    }

    @Test(
        "a folder is the same on an NFS server and its client if the inode numbers are",
        arguments: [5, 6] as [UInt64]
    )
    func served(inode: UInt64) {
        let server = MountIdentities.Identity(id: 1, device: "boot 1", inode: 5, isExported: true)
        let client = MountIdentities.Identity(id: 2, device: nil, inode: inode, isExported: false)
        #expect(server.isSameFolder(as: client) == (inode == 5))
        #expect(client.isSameFolder(as: server) == (inode == 5))
    }

    @Test("the table of exports covers the folders below its entries")
    func exports() async throws {
        let job = try await TrackedShell(prepared: "mkdir inner")
        try FileSystem.replace(job.folder + "/etab", with: "\(job.data)\t10.0.0.0/24(rw,root_squash)\n")
        let exports = NFSExports(table: job.folder + "/etab")
        #expect(exports.contains(job.data + "/inner"))
        #expect(!exports.contains(job.folder))
    }

    @Test("a copy will do for a folder that the job has not changed, but not other files", arguments: [false, true])
    func copies(isReadOnly: Bool) async throws {
        let job = try await TrackedShell(prepared: "mkdir in; echo 1 >genome")
        // The shell has its working directory in the mount, which counts as a change.
        let journal = job.store["job"].journal(TrackedMount.key(of: job.data))
        try FileSystem.replace("\(journal.path)/1.1.records", with: JournalRecord.begin(time: 0, previous: 0).line)
        try await job.outside("cp -a . ../copy; cp -a . ../edited; echo 2 >>../edited/genome; mkdir ../empty")
        #expect(try substitutes(for: job, source: job.folder + "/copy", isReadOnly: isReadOnly) == [job.data])
        for name in ["edited", "empty"] {
            #expect(throws: OtherFolder(source: "\(job.folder)/\(name)", difference: .files)) {
                try substitutes(for: job, source: "\(job.folder)/\(name)", isReadOnly: isReadOnly)
            }
        }
        let unasked = try substitutes(
            for: job,
            source: job.folder + "/empty",
            isReadOnly: isReadOnly,
            isRequested: false
        )
        #expect(unasked == (isReadOnly ? [] : [job.data]))
    }

    @Test("without a checkpoint, the job starts again only where its replica can be seen", arguments: [false, true])
    func restart(isShared: Bool) async throws {
        let job = try await TrackedShell(survives: true)
        try await job.run("echo 1 >result")
        try await job.outside("mkdir -p ../disk/data")
        let source = isShared ? job.data : job.folder + "/disk/data"
        let mount = try TrackedMount(
            PathDescriptor(source),
            target: job.data,
            otherTargets: [],
            user: nil,
            journals: otherNode(of: job)
        )
        let mounts = JobMounts([try #require(mount)], visible: [source])
        #expect((try? mounts.substitutesAtRestart()) == (isShared ? [] : nil))
    }
}
