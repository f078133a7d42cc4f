import JobModel
import Glibc
import LinuxSystem
import Testing

@testable import Containers

/// Images in the forms that tools write today, made from local files by umoci and skopeo.
@Suite struct ImageConversionTests {
    /// One image of two layers in each form; the second layer removes a file of the first.
    private static let forms = """
        set -eu
        mkdir -p base/data second/data second/etc
        echo one >base/data/file; ln base/data/file base/data/other; echo gone >base/data/gone
        chown 1234:1235 base/data/file; chmod 4755 base/data/file; ln -s file base/data/link
        truncate --size 1M base/sparse; printf end >>base/sparse
        setfattr --name user.colour --value grey base/data/file
        : >second/data/.wh.gone; echo two >second/etc/new
        for layer in base second; do
            tar --create --sparse --xattrs --numeric-owner --file $layer.tar --directory $layer .
        done
        umoci init --layout gzip
        umoci new --image gzip:one
        umoci raw add-layer --image gzip:one base.tar
        umoci raw add-layer --image gzip:one second.tar
        umoci config --image gzip:one --config.cmd /run --config.env COLOUR=grey

        skopeo copy --quiet --dest-compress-format zstd oci:gzip:one oci:zstd:one
        skopeo copy --quiet oci:gzip:one docker-archive:docker.tar:example/image:one
        gzip --keep docker.tar
        skopeo copy --quiet --format v2s2 oci:gzip:one dir:docker
        digest=$(skopeo manifest-digest docker/manifest.json)
        mkdir -p layout/blobs
        mv docker/manifest.json docker/${digest#sha256:}
        mv docker layout/blobs/sha256
        echo '{"imageLayoutVersion":"1.0.0"}' >layout/oci-layout
        type=application/vnd.docker.distribution.manifest.v2+json
        size=$(stat --format %s layout/blobs/sha256/${digest#sha256:})
        printf '{"schemaVersion":2,"manifests":[{"mediaType":"%s","digest":"%s","size":%d}]}' \\
            $type $digest $size >layout/index.json
        """

    private func shell(_ script: String, in folder: String) async throws -> String {
        var command = ProgramCommand("sh", ["-c", script])
        command.workingDirectory = folder
        let result = try await ProcessRunner.run(command, timeout: .seconds(60))
        guard result.isSuccess else { throw Missing(result.errorMessage) }
        return result.outputText
    }

    private func withForms(_ body: (_ folder: String, _ images: ImageCache) async throws -> Void) async throws {
        let folder = "/tmp/godwit-test-images-\(getpid())-\(UInt32.random(in: 0..<UInt32.max))"
        try FileSystem.createFolder(folder)
        defer { try? FileSystem.removeAll(folder) }
        _ = try await shell(Self.forms, in: folder)
        let configuration = ContainersConfiguration(stateFolder: "\(folder)/state", runtimeFolder: "\(folder)/run")
        try await body(folder, try ImageCache(configuration))
    }

    /// Everything about the files that a program could see, but times.
    private func files(of image: PreparedImage) async throws -> String {
        try await shell(
            """
            find . -printf '%P %y %m %U:%G links=%n size=%s %l\\n' | sort
            getfattr --recursive --dump . ; find . -type f -exec sha256sum {} + | sort
            """,
            in: image.rootFolder
        )
    }

    @Test func `Each form of an image gives the same files`() async throws {
        try await withForms { folder, images in
            let gzip = try await images.prepare(.ociFolder(path: "\(folder)/gzip", reference: nil))
            let expected = try await files(of: gzip)
            #expect(expected.contains("data/file f 4755 1234:1235 links=2 size=4"))
            #expect(expected.contains("data/link l 777 0:0 links=1 size=4 file"))
            #expect(expected.contains("sparse f 644 0:0 links=1 size=1048579"))
            #expect(expected.contains("user.colour=\"grey\""))
            #expect(expected.contains("etc/new f") && !expected.contains("gone"))

            for source: JobSpecification.ImageSource in [
                .ociFolder(path: "\(folder)/zstd", reference: "one"),
                .ociFolder(path: "\(folder)/layout", reference: nil),
                .ociArchive(path: "\(folder)/docker.tar", reference: nil),
                .ociArchive(path: "\(folder)/docker.tar", reference: "one"),
                .ociArchive(path: "\(folder)/docker.tar.gz", reference: nil),
                .ociArchive(path: "\(folder)/docker.tar", reference: "docker.io/example/image:one"),
            ] {
                let image = try await images.prepare(source)
                #expect(image.key != gzip.key && image.key.rawValue.hasPrefix("sha256-"))
                #expect(image.command == ["/run"] && image.environment.contains("COLOUR=grey"))
                #expect(try await files(of: image) == expected, "\(source)")
            }
            let left = try FileSystem.list("\(folder)/state/images").filter { $0.hasPrefix("unpacking-") }
            #expect(left.isEmpty)
        }
    }

    @Test func `Nothing is written to where a link in a tar leads`() async throws {
        try await withForms { folder, images in
            let script = """
                mkdir outside links
                ln -s "$PWD/outside" links/layout
                tar --append --file docker.tar --directory links layout
                """
            _ = try await shell(script, in: folder)
            _ = try await images.prepare(.ociArchive(path: "\(folder)/docker.tar", reference: nil))
            #expect(try FileSystem.list("\(folder)/outside").isEmpty)
        }
    }

    @Test func `The key of a converted image is its own digest`() async throws {
        try await withForms { folder, images in
            let image = try await images.prepare(.ociFolder(path: "\(folder)/zstd", reference: "one"))
            let digest = try await shell("jq -r '.manifests[0].digest' zstd/index.json", in: folder)
            #expect("\(image.key)" == digest.replacing(":", with: "-"))
        }
    }

    @Test func `A changed manifest and a changed layer are refused`() async throws {
        try await withForms { folder, images in
            _ = try await shell(
                """
                manifest=zstd/blobs/sha256/$(jq -r '.manifests[0].digest' zstd/index.json | cut -d: -f2)
                sed -i 's/{"schemaVersion":2/{"schemaVersion": 2/' $manifest
                layer=$(jq -r '.layers[0].digest' layout/blobs/sha256/$(jq -r '.manifests[0].digest' layout/index.json | cut -d: -f2))
                printf x >>layout/blobs/sha256/${layer#sha256:}
                """,
                in: folder
            )
            for form in ["zstd", "layout"] {
                let error = await #expect(throws: ContainerError.self) {
                    try await images.prepare(.ociFolder(path: "\(folder)/\(form)", reference: nil))
                }
                #expect(error?.code == .imageInvalid && error?.reason.contains("\(folder)/\(form)") == true)
            }
            let error = await #expect(throws: ContainerError.self) {
                try await images.prepare(.ociArchive(path: "\(folder)/docker.tar", reference: "two"))
            }
            #expect(error?.code == .imageMissing && error?.remedy.contains("example/image:one") == true)
        }
    }

    /// A SIF file whose second descriptor is a partition with this file system and content.
    private func sif(fileSystem: UInt8, _ content: [UInt8]) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: 2048)
        func put(_ value: Int, at place: Int, count: Int = 8) {
            for index in 0..<count { bytes[place + index] = UInt8(truncatingIfNeeded: value >> (8 * index)) }
        }
        bytes.replaceSubrange(32..<41, with: "SIF_MAGIC".utf8)
        put(2, at: 88)
        put(128, at: 96)
        let start = 128 + 585
        put(0x1_0000_4004, at: start, count: 5)
        put(2048, at: start + 17)
        put(content.count, at: start + 25)
        bytes[start + 201] = fileSystem
        bytes[start + 205] = 2
        return bytes + content
    }

    @Test func `A SIF image is recognized by its content, and an invalid one is explained`() async throws {
        try await withForms { folder, images in
            let script = """
                mkdir -p root/bin root/.singularity.d && cp /bin/sh root/bin/ && cp /bin/true root/.singularity.d/runscript
                ln -s \(folder)/outside root/.godwit-sif && mksquashfs root root.sqsh -quiet -no-progress
                """
            _ = try await shell(script, in: folder)
            let content = try FileSystem.read("\(folder)/root.sqsh", limit: 1 << 24)
            let whole = sif(fileSystem: 1, content)
            let forms = [
                "sif": whole, "old": Array("#!/usr/bin/env run-singularity\n".utf8) + content, "plain": content,
            ]
            for (name, bytes) in forms {
                let path = "\(folder)/\(name)"
                try FileSystem.writePlain(bytes, to: path)
                for source: JobSpecification.ImageSource in [
                    .ociFolder(path: path, reference: nil), .ociArchive(path: path, reference: nil),
                    .rootArchive(path: path),
                ] {
                    let image = try await images.prepare(source)
                    #expect(image.entryPoint == ["/.singularity.d/runscript"] && image.hasLauncher == true)
                    #expect(FileSystem.status(image.rootFolder + SIFLauncher.path)?.kind == .file)
                }
            }
            #expect(!FileSystem.exists("\(folder)/outside"))
            let bad = [
                "cut off": Array(whole.dropLast()), "is encrypted": sif(fileSystem: 5, content),
                "no SquashFS": sif(fileSystem: 2, content), "could not be unpacked": sif(fileSystem: 1, [1, 2, 3]),
            ]
            for (words, bytes) in bad {
                try FileSystem.writePlain(bytes, to: "\(folder)/\(words)")
                let error = await #expect(throws: ContainerError.self) {
                    try await images.prepare(.rootArchive(path: "\(folder)/\(words)"))
                }
                #expect(error?.code == .imageInvalid && error?.reason.contains("/\(words) ") == true)
                #expect(error?.reason.replacing("/\(words)", with: "").contains(words) == true)
            }
        }
    }

    @Test func `A job's variables win over a SIF image's, and their names are never evaluated`() async throws {
        try await withForms { folder, _ in
            let script = SIFLauncher.script(for: "/bin/sh").replacing("/.singularity.d/env", with: folder)
            try FileSystem.writeAtomically(script, to: "\(folder)/launcher")
            try FileSystem.writeAtomically("export A=image B=image; set -- false", to: "\(folder)/90-environment.sh")
            let list = SIFLauncher.variable(keeping: ["A", "a;exit", "1x"])
            let said = try await shell("env 'A=$(job) \"x' '\(list)' sh launcher printenv A B", in: folder)
            #expect(said == "$(job) \"x\nimage")
        }
    }

    @Test func `A reference that looks like a relative path gets a hint`() {
        #expect(ImageCache.fetchRemedy("docker://images/tool:1").hasSuffix("write ./images/tool:1."))
        for other in ["docker://python:3", "docker://ghcr.io/a/b", "docker://localhost:5000/a", "oci:/a/b"] {
            #expect(ImageCache.fetchRemedy(other).hasSuffix("`registryLogin` of a job file."))
        }
    }

    @Test(arguments: [
        ("reading manifest 99 in docker.io/library/debian: StatusCode: 404, {}", "no such image or tag"),
        ("reading manifest 99 in docker.io/library/debian: manifest unknown", "no such image or tag"),
        ("requested access to the resource is denied", "requires a login"), ("no space in line", "no space in line"),
    ])
    func `A registry's refusal is put in plain words`(complaint: String, words: String) {
        #expect(ImageCache.fetchCause(complaint).contains(words))
    }

    @Test func `A reference by digest has no tag`() {
        let digest = "sha256:12ab"
        for (name, exact) in [
            ("a:5000/b:1", "a:5000/b"), ("a:5000/b", "a:5000/b"), ("a:5000/b:1@sha256:00", "a:5000/b"), ("b:1", "b"),
        ] {
            let source = JobSpecification.ImageSource.registry(reference: "docker://\(name)")
            #expect(ImageCache.referenceByDigest(source, digest) == "docker://\(exact)@\(digest)")
        }
        #expect(ImageCache.referenceByDigest(.registry(reference: "oci:/a:b"), digest) == nil)
    }

    /// A registry of folders as skopeo's `dir:` has them: `registry/HEX` for a digest, and links to those for tags.
    private static let registry = """
        set -eu
        mkdir registry
        push() {
            umoci config --image gzip:one --config.env COLOUR=$1
            skopeo copy --quiet --format $2 oci:gzip:one dir:new
            digest=$(skopeo manifest-digest new/manifest.json)
            mv new registry/${digest#sha256:}
            ln --symbolic --force --no-dereference ${digest#sha256:} registry/tag
        }
        cat >skopeo <<END
        #!/bin/sh
        for argument; do
            shift
            case \\$argument in docker://*) argument=dir:$PWD/registry/\\${argument##*:} ;; esac
            set -- "\\$@" "\\$argument"
        done
        exec skopeo "\\$@"
        END
        chmod 755 skopeo
        """

    @Test(arguments: ["v2s2", "oci"])
    func `An image whose tag has moved is pulled again by digest`(format: String) async throws {
        try await withForms { folder, _ in
            _ = try await shell("\(Self.registry)\npush red \(format)", in: folder)
            func node(_ name: String) throws -> ImageCache {
                var configuration = ContainersConfiguration(
                    stateFolder: "\(folder)/\(name)",
                    runtimeFolder: "\(folder)/run"
                )
                configuration.skopeo = "\(folder)/skopeo"
                return try ImageCache(configuration)
            }
            let source = JobSpecification.ImageSource.registry(reference: "docker://localhost/image:tag")
            let first = try node("first")
            let red = try await first.prepare(source)
            #expect(red.environment.contains("COLOUR=red"))
            #expect(FileSystem.exists("\(folder)/registry/\(red.registryDigest?.dropFirst(7) ?? "none")"))
            #expect(red.pin.digests.count == (format == "oci" ? 1 : 2), "skopeo makes another manifest of Docker's")
            _ = try await shell(
                "\(Self.registry.replacing("mkdir registry", with: ""))\npush blue \(format)",
                in: folder
            )

            let other = try await node("second").prepare(source, pinned: red.pin)
            #expect(other.key == red.key && other.environment == red.environment && other.pin == red.pin)
            #expect(try await node("third").prepare(source).environment.contains("COLOUR=blue"))
            // An agent before this one kept the key alone.
            let old = try #require(PinnedImage(text: "\(red.key)\n"))
            if format == "oci" {
                #expect(try await node("fourth").prepare(source, pinned: old).key == red.key)
            } else {
                let error = await #expect(throws: ContainerError.self) {
                    try await node("fourth").prepare(source, pinned: old)
                }
                #expect(error?.code == .imageMissing)
            }
        }
    }

    @Test(arguments: ["localhost", "127.0.0.2"])
    func `A cached image is not given to a job that may not reach its registry`(host: String) async throws {
        try await withForms { folder, _ in
            _ = try await shell("\(Self.registry)\npush red oci", in: folder)
            var configuration = ContainersConfiguration(stateFolder: "\(folder)/node", runtimeFolder: "\(folder)/run")
            configuration.skopeo = "\(folder)/skopeo"
            let cache = try ImageCache(configuration)
            let reference = "docker://\(host):5000/image:tag"
            let image = try await cache.prepare(.registry(reference: reference))

            var access = ImageAccess()
            access.connectionRefusal = { _, port in port == 5000 ? "refused" : nil }
            #expect(await cache.lastPulledImage(of: reference, access) == nil)
            access.connectionRefusal = { _, port in port == 5000 ? nil : "refused" }
            #expect(await cache.lastPulledImage(of: reference, access)?.key == image.key)
        }
    }

    @Test func `An image pin is read in both its current and its one-line form`() {
        let image = PinnedImage(ImageKey(rawValue: "sha256-12ab"), registryDigest: "sha256:34cd")
        #expect(image.text == "sha256-12ab\nsha256:34cd\n")
        #expect(PinnedImage(text: image.text) == image)
        #expect(PinnedImage(text: "sha256-12ab\n") == PinnedImage(image.key))
        #expect(PinnedImage(text: "sha256-12ab") == PinnedImage(image.key))
        #expect(PinnedImage(text: "\n") == nil)
        #expect(PinnedImage(ImageKey(rawValue: "folder-12"), registryDigest: nil).digests == [])
    }
}
