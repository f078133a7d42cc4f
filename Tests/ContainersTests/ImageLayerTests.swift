import JobModel
import Glibc
import LinuxSystem
import Testing

@testable import Containers

/// Layers that images share, and what decides about their download and eviction.
@Suite struct ImageLayerTests {
    /// The images `a` and `b`, with two common layers of which the second has every kind of change.
    private static let script = """
        set -eu
        mkdir -p 1/d/s 1/usr/lib 1/gone 1/tmp 1/etc 2/d/s 2/lib 2/tmp a/d/s b outside
        touch 1/d/s/old 1/gone/x 1/file 2/d/.wh..wh..opq 2/d/s/new 2/.wh.gone 2/lib/y 2/tmp/z 2/file a/d/s/a b/b
        echo app:x:7:8::/:/bin/sh >1/passwd
        chmod 1777 1/tmp; ln -s usr/lib 1/lib; ln -s "$PWD/outside" 1/out; ln -s /passwd 1/etc/passwd; ln 2/file 2/link
        for layer in 1 a b; do tar -cf $layer.tar -C $layer .; done
        tar -cf 2.tar -C 2 --no-recursion d d/.wh..wh..opq d/s d/s/new .wh.gone lib/y tmp/z file link
        tar --delete -f 2.tar file
        umoci init --layout layout
        for name in a b; do
            umoci new --image layout:$name
            for layer in 1 2 $name; do umoci raw add-layer --image layout:$name $layer.tar; done
        done
        umoci config --image layout:b --config.volume /lib/data --config.volume /out/data --config.user app
        """

    private struct Site {
        let folder = "/tmp/godwit-test-layers-\(getpid())-\(UInt32.random(in: 0..<UInt32.max))"

        func source(_ name: String) -> JobSpecification.ImageSource {
            .ociFolder(path: folder + "/layout", reference: name)
        }

        func cache(_ name: String, engine: ContainersConfiguration.Engine = .runc) throws -> ImageCache {
            var configuration = ContainersConfiguration(
                stateFolder: "\(folder)/\(name)",
                runtimeFolder: folder + "/run"
            )
            configuration.engine = engine
            return try ImageCache(configuration)
        }
    }

    private func shell(_ script: String, in folder: String) async throws -> String {
        let command = ProgramCommand("sh", ["-c", script], workingDirectory: folder)
        let result = try await ProcessRunner.run(command, timeout: .seconds(120))
        guard result.isSuccess else { throw Missing(result.errorMessage) }
        return result.outputText
    }

    private func files(in root: String) async throws -> String {
        try await shell("find \(root)/. -printf '%P %y %m %U:%G %l\\n' | sort", in: "/")
    }

    private func withSite(_ body: (Site) async throws -> Void) async throws {
        let site = Site()
        try FileSystem.createFolder(site.folder)
        defer { try? FileSystem.removeAll(site.folder) }
        _ = try await shell(Self.script, in: site.folder)
        try await body(site)
    }

    @Test func `A stack shows the files of a plain unpacking, also to a portable container`() async throws {
        try await withSite { site in
            let plain = try await site.cache("plain", engine: .none).prepare(site.source("a"))
            #expect(plain.layers == nil)
            let expected = try await files(in: plain.rootFolder)
            let stack = try #require(try await site.cache("state").prepare(site.source("a")).stack)
            #expect(try await files(in: stack.root) == expected)
            let portable = site.folder + "/outside"
            try LayerStack.mount(stack.paths(below: stack.folder), on: portable, hasUserAttributes: true)
            defer { try? Mounts.unmount(portable, isLazy: true) }
            #expect(try await files(in: portable) == expected)
        }
    }

    @Test func `A shared layer is evicted with its last image`() async throws {
        try await withSite { site in
            let cache = try site.cache("state")
            let first = try await cache.prepare(site.source("a"))
            let second = try await cache.prepare(site.source("b"))
            #expect(try FileSystem.list(cache.layers.folder).count == 5)
            #expect(try await cache.collectGarbage(limit: .zero, keeping: [first.key]) == [second.key])
            #expect(try FileSystem.list(cache.layers.folder) == first.layers?.sorted())
            #expect(try await site.cache("state").image(first.key) != nil)
            try await cache.collectGarbage(limit: .zero, keeping: [])
            #expect(try FileSystem.list(cache.layers.folder).isEmpty)
        }
    }

    @Test func `After a change of runtime, layers stay while a container may use them`() async throws {
        try await withSite { site in
            let stacked = try await site.cache("state").prepare(site.source("a"))
            let layers = try #require(stacked.layers)
            let cache = try site.cache("state", engine: .none)
            // The plain image replaces the only description that lists the layers.
            let plain = try await cache.prepare(site.source("a"))
            try #require(plain.key == stacked.key)
            try #require(plain.layers == nil)
            try await cache.collectGarbage(limit: .zero, keeping: [stacked.key])
            #expect(try FileSystem.list(cache.layers.folder) == layers.sorted())
            try await cache.collectGarbage(limit: .zero, keeping: [])
            #expect(try FileSystem.list(cache.layers.folder).isEmpty)
        }
    }

    @Test func `Volumes and users are found through links that stay in the image`() async throws {
        try await withSite { site in
            let image = try await site.cache("state").prepare(site.source("b"))
            #expect(FileSystem.status(image.rootFolder + "/usr/lib/data")?.user == 7)
            #expect(try FileSystem.list(site.folder + "/outside").isEmpty)
            #expect(ImageFiles(root: image.rootFolder).hostPath(of: "/out/\u{301}x")?.contains("/out/\u{301}") != true)
            #expect(try ImageUsers(image).resolve("app").user.gid == 8)
        }
    }

    @Test func `A blob is reused only with its registry and its login`() throws {
        let folder = Site().folder
        try FileSystem.createFolder(folder)
        defer { try? FileSystem.removeAll(folder) }
        func cache(_ registry: String, user: String?) throws -> BlobCache {
            var access = ImageAccess()
            access.user = user.map { UserID(rawValue: $0) }
            if user != nil { access.login = ("login", { [] }) }
            return try BlobCache(folder: folder, for: "docker://\(registry)/app", access: access)
        }
        func offered(by cache: BlobCache) throws -> [String] {
            try FileSystem.removeAll(folder + "/layout")
            _ = try cache.linkKnownBlobs(in: folder + "/layout")
            return try FileSystem.list(folder + "/layout")
        }
        for name in ["private", "public"] { try FileSystem.writePlain([1], to: "\(folder)/\(name)") }
        try cache("a.org", user: "ada").store(folder + "/private")
        try cache("a.org", user: nil).store(folder + "/public")
        #expect(try offered(by: cache("a.org", user: "ada")) == ["private", "public"])
        #expect(try offered(by: cache("a.org", user: "bob")) == ["public"])
        #expect(try offered(by: cache("b.org", user: "ada")).isEmpty)
    }

    @Test func `Eviction counts a shared part once`() {
        var eviction = ImageEviction()
        eviction.sizes = ["base": .bytes(10), "a": .bytes(1), "b": .bytes(1), "orphan": .bytes(5)]
        eviction.entries = [
            .init(parts: ["base", "b"], lastUsed: Timestamp(rawValue: 2), isKept: false),
            .init(parts: ["base", "a"], lastUsed: Timestamp(rawValue: 1), isKept: false),
        ]
        #expect(eviction.unneededParts(limit: .bytes(12)) == ["orphan"])
        #expect(eviction.unneededParts(limit: .bytes(11)) == ["orphan", "a"])
    }

    @Test func `A request that leaves does not pass its failure on`() async throws {
        let preparations = SharedPreparations<Int>()
        let (reports, reporter) = AsyncStream.makeStream(of: String.self)
        let (steps, stepper) = AsyncStream.makeStream(of: Void.self)
        let image = PreparedImage(key: ImageKey(rawValue: "own"), rootFolder: "/")
        let first = Task {
            try await preparations.run(0, report: { _ in reporter.yield("first") }) { report in
                for await _ in steps { await report("") }
                throw ContainerError(.imageMissing, "The first job's upload is gone.", remedy: "")
            }
        }
        var heard = reports.makeAsyncIterator()
        stepper.yield()
        _ = await heard.next()
        let second = Task { try await preparations.run(0, report: { _ in reporter.yield("second") }) { _ in image } }
        repeat { stepper.yield() } while await heard.next() != "second"
        first.cancel()
        await #expect(throws: CancellationError.self) { try await first.value }
        stepper.finish()
        #expect(try await second.value == image)
    }

    @Test func `A HEALTHCHECK gets Docker's defaults and the ranges of a job file`() {
        let check = DockerHealthCheck(test: ["CMD-SHELL", "a || b"], interval: 1, retries: .max).readiness
        #expect(check?.probe == .command(["/bin/sh", "-c", "a || b"]))
        #expect(check?.interval == .milliseconds(100))
        #expect(check?.timeout == .seconds(30))
        #expect(check?.failures == 100)
        #expect(DockerHealthCheck(test: ["NONE"]).readiness == nil)
    }
}
