import AccessRules
import JobModel
import Glibc
import LinuxSystem
import Testing

@testable import Containers

/// A node gives a job no more than administrators allow, whatever its paths have become.
@Suite struct SecurityContextTests {
    @Test func `A job with host mounts runs as its Unix user and cannot become another`() async throws {
        try await TestNode.confined { node in
            let running = try await node.runtime.start(node.confinedRequest([]) { $0.user = "root" })
            _ = try await node.line(of: running.id) { $0 == "ready" }
            let status = try FileSystem.readText("/proc/\(running.process.pid)/status")
            for line in [
                "Uid:\t1234\t1234\t1234\t1234", "Groups:\t44 \n", "CapBnd:\t0000000000000000", "NoNewPrivs:\t1",
            ] {
                #expect(status.contains(line))
            }
            #expect(!FileSystem.exists(node.runtime.stage(of: running.id, isShifted: false).path))
        }
    }

    @Test func `Links and inaccessible folders give no access`() async throws {
        try await TestNode.confined { node in
            try FileSystem.link(node.allowed + "/out", to: "../other")
            try FileSystem.link(node.allowed + "/image", to: node.image.rootFolder)
            for (source, words) in [
                ("out", "may not use"), ("../other", "may not use"), ("image", "not write"),
                ("closed/open", "may not read"),
            ] {
                await refused(words) {
                    try await node.runtime.start(node.confinedRequest([]) { $0.mounts[0].source += "/" + source })
                }
            }
            await refused("/out/closed/open open") {
                try await node.runtime.start(node.confinedRequest([]) { $0.workingDirectory = "/out/closed/open" })
            }
            await refused("neither reach nor create /out/closed/new") {
                let inner = JobSpecification.Mount(source: node.allowed, target: "/out/closed/new", isReadOnly: true)
                return try await node.runtime.start(node.confinedRequest([]) { $0.mounts.append(inner) })
            }
            #expect(!FileSystem.exists(node.allowed + "/closed/new"))
            await refused("may not read") {
                try await node.images.prepare(
                    .rootFolder(path: node.allowed + "/closed"),
                    under: node.securityContext()
                )
            }
            let left = try FileSystem.list(node.configuration.containersFolder)
            #expect(left.isEmpty)
        }
    }

    @Test func `An image adds no group`() async throws {
        try await TestNode.confined { node in
            try await node.shell("cp -r \(node.image.rootFolder) root && echo 44:x:45: >root/etc/group")
            let image = try await node.images.prepare(.rootFolder(path: node.allowed + "/root"))
            do {
                // A newer runc does not look up a numeric group by name.
                let running = try await node.runtime.start(node.confinedRequest(["environment"]) { $0.image = image })
                let line = try await node.line(of: running.id) { $0.hasPrefix("user ") }
                #expect(line == "user 1234 1235 44")
            } catch let error as ContainerError { #expect(error.reason.contains("a uid or gid other than")) }
        }
    }

    @Test func `An exec command gets only the Unix user's permissions, whatever the job has written`() async throws {
        try await TestNode.confined { node in
            try await node.shell("cp -r \(node.image.rootFolder) root && chown 1234 root/etc")
            let image = try await node.images.prepare(.rootFolder(path: node.allowed + "/root"))
            let request = node.confinedRequest([]) { ($0.image, $0.workingDirectory) = (image, "/out") }
            let running = try await node.runtime.start(request)
            let root = "/proc/\(try node.runtime.cgroup(of: running.id).processes()[0])/root"
            try await node.shell(
                "printf '44:x:45:\\n1235:x:46:1234\\n' >\(root)/etc/group && echo 1234:x:0:0::/: >\(root)/etc/passwd"
            )
            let command = try node.runtime.run(["/probe", "environment"], in: running.id, terminal: nil)
            defer { command.terminate() }
            var said = ""
            while let bytes = await command.program.output.read() { said += String(decoding: bytes, as: UTF8.self) }
            #expect(said.contains("cwd /out\nuser 1234 1235\n"), "\(said)")
            #expect(await command.program.status() == 0)
        }
    }

    @Test func `The checked file is mounted even if its path was swapped`() async throws {
        try await TestNode.confined { node in
            try await node.shell("mkdir in && touch in/checked")
            let image = try await node.images.prepare(.rootFolder(path: node.allowed + "/in"))
            let request = node.confinedRequest([]) { $0.mounts[0].source += "/in" }
            let paths = try MountSources(
                image: image,
                mounts: request.mounts,
                by: node.runtime.userFiles.pathGuard(request.securityContext)
            )
            try await node.shell("mv in moved && ln -s ../other in")
            let (folder, stage) = (
                try node.runtime.folder(of: request.id), node.runtime.stage(of: request.id, isShifted: false)
            )
            try folder.create(image: image, hostname: "a")
            try paths.mountRoot(of: image, in: folder)
            try node.runtime.stage(
                BundleBuilder(folder: folder, cgroupPath: "/").specification(for: request),
                paths,
                of: request.id,
                hasNetworkHook: false
            )
            let staged = try ContainerFolder.readSpecification(at: folder.stagedBundle + "/config.json")
            let source = try #require(staged.mounts.last?.source)
            #expect(FileSystem.exists(source + "/checked") && FileSystem.exists(folder.rootMount + "/checked"))
            // As after an agent that was killed here.
            try await node.runtime.remove(request.id)
            #expect(!FileSystem.exists(stage.path) && FileSystem.exists(node.allowed + "/moved/checked"))
        }
    }

    @Test func `No job may access the agent's private paths`() async throws {
        try await TestNode.confined { node in
            try await node.shell(
                "mkdir -p disk keys above/alias && touch keys/node.pem && ln -s ../state link && ln -s ../allowed/disk ../state/checkpoints"
            )
            try Mounts.bind(node.allowed + "/keys", to: node.allowed + "/above/alias")
            defer { try? Mounts.unmount(node.allowed + "/above/alias", isLazy: true) }
            var configuration = node.configuration
            configuration.privatePaths = [node.allowed + "/keys/node.pem"]
            let free = PathGuard(configuration: configuration, securityContext: nil)
            for path in ["..", "../run/runc", "link/images", "disk", "keys", "keys/node.pem", "above/alias", "above"] {
                await refused("no job may access") {
                    try free.require("\(node.allowed)/\(path)", for: .mount(isWritten: false))
                }
            }
            _ = try free.require(node.allowed + "/closed", for: .mount(isWritten: true))
            await refused("no job may access") {
                try await node.images.prepare(.registry(reference: "oci:\(node.allowed)/link"))
            }
        }
    }

    @Test func `Archives and layouts are read as the Unix user, even if they are cached`() async throws {
        try await TestNode.confined { node in
            try await node.shell(
                "tar -cf root.tar -C \(node.image.rootFolder) . && umoci init --layout oci && umoci new --image oci:a"
                    + " && umoci raw add-layer --image oci:a root.tar && tar -czf oci.tar -C oci . && chmod -R a+rX oci *.tar"
            )
            let sources: [JobSpecification.ImageSource] = [
                .rootArchive(path: node.allowed + "/root.tar"),
                .ociArchive(path: node.allowed + "/oci.tar", reference: nil),
                .ociFolder(path: node.allowed + "/oci", reference: nil),
            ]
            for (uid, source) in zip(UInt32(2000)..., sources) {
                let securityContext = node.securityContext(uid: uid)
                let image = try await node.images.prepare(source, under: securityContext)
                let alone = try await node.runToEnd("a-1", ["open"]) {
                    $0.image = image
                    $0.securityContext = securityContext
                }
                let mounted = try await node.runToEnd("a-2", ["open"]) {
                    $0.image = image
                    $0.securityContext = securityContext
                    $0.mounts = node.confinedRequest([]).mounts
                }
                #expect(alone.output + mounted.output == ["user 0", "user \(uid)"])
            }
            // Of the layout only the layer.
            try await node.shell("find . -type f -size +20k -exec chmod 600 {} +")
            for source in sources {
                await refused("may not read") { try await node.images.prepare(source, under: node.securityContext()) }
            }
            try await node.shell(
                "mkdir l && cp oci/index.json oci/oci-layout l && ln -s $PWD/oci/blobs l && tar -cf l.tar -C l ."
            )
            await refused("not a file of the archive") {
                try await node.images.prepare(
                    .ociArchive(path: node.allowed + "/l.tar", reference: nil),
                    under: node.securityContext()
                )
            }
        }
    }

    /// Runs as Unix user 0, because CRIU needs CAP_SYS_RESOURCE for any other.
    @Test(arguments: ["timer", "watch", "semaphore", "output"])
    func `A restore checks the paths again`(thing: String) async throws {
        try await TestNode.confined { node in
            let start = node.confinedRequest(["every-day", thing]) { $0.securityContext = node.securityContext(uid: 0) }
            let first = try await node.runtime.start(start)
            _ = try await node.line(of: first.id) { $0 == "count 2" }
            var request = Containers.RestoreRequest(
                id: ContainerID(rawValue: "a-2"),
                image: node.image,
                folder: try node.memoryFolder()
            )
            request.securityContext = start.securityContext
            request.mounts = start.mounts
            _ = try await node.runtime.checkpoint(
                first.id,
                CheckpointOptions(folder: request.folder, postDumpAction: .kill)
            )
            try await node.shell("cd .. && mv allowed moved && ln -s other allowed")
            await refused("may not use") { try await node.runtime.restore(request) }
            try await node.shell("cd .. && rm allowed && mv moved allowed")
            if thing == "output" {
                var other = request
                other.securityContext = node.securityContext()
                await refused("/out/result open") { try await node.runtime.restore(other) }
                #expect(!node.runtime.mayHaveRun(request.id))
                try await node.shell("chown 1234 result")
                request = other
            }
            let second = try await node.runtime.restore(request)
            let line = try await node.line(of: second.id) { $0.hasPrefix("count") }
            #expect(line != nil && line != "count 0")
        }
    }

    private func refused<Value>(
        _ words: String,
        at place: SourceLocation = #_sourceLocation,
        _ body: () async throws -> Value
    ) async {
        do {
            _ = try await body()
            Issue.record("not refused with '\(words)'", sourceLocation: place)
        } catch { #expect("\(error)".contains(words), sourceLocation: place) }
    }
}

extension TestNode {
    fileprivate var allowed: String { folder + "/allowed" }

    /// A node with a folder that is allowed, one in it that is root's alone, and one beside it.
    static func confined(_ body: (TestNode) async throws -> Void) async throws {
        try await run { node in
            try FileSystem.createReadableFolder(node.allowed)
            try await node.shell("mkdir -p ../other closed/open && chmod 700 closed && chmod 755 ..")
            try await body(node)
        }
    }

    fileprivate func securityContext(uid: UInt32 = 1234) -> SecurityContext {
        SecurityContext(
            user: UserID(rawValue: "bob"),
            unixUser: UnixUser(uid: uid, gid: uid == 0 ? 0 : 1235, groups: [44]),
            paths: [AllowedPath(allowed, isWritable: true), AllowedPath(image.rootFolder)]
        )
    }

    func confinedRequest(
        _ arguments: [String],
        _ change: (inout StartRequest) -> Void = { _ in }
    ) -> StartRequest {
        request("a-1", ["/probe"] + arguments) {
            $0.securityContext = securityContext()
            $0.mounts = [.init(source: allowed, target: "/out", isReadOnly: false)]
            change(&$0)
        }
    }

    fileprivate func shell(_ line: String) async throws {
        let result = try await ProcessRunner.run(
            ProgramCommand("sh", ["-c", "umask 022 && cd \(allowed) && \(line)"]),
            timeout: testTimeout
        )
        try #require(result.isSuccess, "\(result.errorMessage)")
    }
}
