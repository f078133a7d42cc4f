internal import JobModel
internal import FoundationEssentials
internal import Glibc
internal import LinuxSystem

/// Locates the root file system in an Apptainer (Singularity) image.
///
/// A SIF file starts with a header of 128 bytes: a launch script, `SIF_MAGIC` at byte 32, the number of descriptors at
/// 88 and their offset at 96. A descriptor has 585 bytes: its type at 0, a flag "used" at 4, offset and size of its
/// data at 17 and 25, a name at 73, and for a partition the file system and the role at 201 and 205. Numbers are
/// little-endian. Images of Singularity 2 are a SquashFS after a launch script of 31 bytes.
struct SIFFile {
    private static let descriptor = (bytes: 585, limit: 4096)
    private static let types: (partition: UInt64, json: UInt64) = (0x4004, 0x4006)
    private static let squashFS: UInt64 = 1
    private static let encrypted: UInt64 = 5
    private static let primary: UInt64 = 2
    private static let overlay: UInt64 = 4

    /// Where the SquashFS begins.
    var offset: UInt64
    /// The configuration of the OCI image from which the SIF image was built, as JSON.
    var ociConfiguration: [UInt8]?

    /// Whether a file is a SIF or SquashFS image, judged by its content.
    static func isSIF(_ file: PathDescriptor) -> Bool {
        let head = (try? FileSystem.readHead(file.path, count: 41)) ?? []
        return head.dropFirst(32).elementsEqual("SIF_MAGIC".utf8) || squashFSOffset(in: head) != nil
    }

    private static func squashFSOffset(in head: [UInt8]) -> Int? {
        // The version field (4.0) distinguishes SquashFS from a tar whose first name starts with "hsqs".
        [0, 31].first { start in
            head.dropFirst(start).starts(with: "hsqs".utf8)
                && (start > 0 ? head.starts(with: "#!".utf8) : head.dropFirst(28).starts(with: [4, 0, 0, 0]))
        }
    }

    /// Parses the descriptors; `name` is used in error messages.
    init(_ file: PathDescriptor, name: String) throws {
        func invalid(_ problem: String, _ remedy: String = "Copy the image again.") -> ContainerError {
            ContainerError(.imageInvalid, "The SIF image \(name) \(problem).", remedy: remedy)
        }
        let size = UInt64(file.status?.size.rawValue ?? 0)
        func read(_ count: UInt64, at offset: UInt64) throws -> [UInt8] {
            guard offset <= size, count <= size - offset else { throw invalid("is cut off or damaged") }
            let input = try OwnedDescriptor(opening: file.path, O_RDONLY)
            lseek(input.rawValue, Int(offset), SEEK_SET)
            let bytes = try input.read(upTo: Int(count))
            guard bytes.count == count else { throw invalid("is cut off or damaged") }
            return bytes
        }
        let header = try read(128, at: 0)
        if let start = Self.squashFSOffset(in: header) {
            offset = UInt64(start)
            return
        }
        let count = Int(min(Self.number(header, 88, 8), UInt64(Self.descriptor.limit)))
        let table = try read(UInt64(count * Self.descriptor.bytes), at: Self.number(header, 96, 8))
        let used = (0..<count).map { Array(table[($0 * Self.descriptor.bytes)...].prefix(Self.descriptor.bytes)) }
            .filter { $0[4] != 0 }
        let root = used.first {
            Self.number($0, 0, 4) == Self.types.partition && Self.number($0, 205, 4) == Self.primary
        }
        guard let root, Self.number(root, 201, 4) == Self.squashFS else {
            throw invalid(
                root.map { Self.number($0, 201, 4) } == Self.encrypted
                    ? "is encrypted" : "has no SquashFS as its root file system (OCI-SIF is not supported)",
                "Build it again with `apptainer build`, without encryption."
            )
        }
        if used.contains(where: {
            Self.number($0, 0, 4) == Self.types.partition && Self.number($0, 205, 4) == Self.overlay
        }) {
            throw invalid(
                "has an overlay, whose files the job would lack",
                "Build them into the image, or remove the overlay with `apptainer sif del`."
            )
        }
        offset = Self.number(root, 17, 8)
        guard offset <= size, Self.number(root, 25, 8) <= size - offset else { throw invalid("is cut off or damaged") }
        ociConfiguration = try used.first {
            Self.number($0, 0, 4) == Self.types.json && $0[73...].starts(with: "oci-config.json\0".utf8)
                && Self.number($0, 25, 8) <= 1 << 20
        }.map { try read(Self.number($0, 25, 8), at: Self.number($0, 17, 8)) }
    }

    private static func number(_ bytes: [UInt8], _ start: Int, _ count: Int) -> UInt64 {
        bytes[start..<start + count].reversed().reduce(0) { $0 << 8 | UInt64($1) }
    }
}

/// A wrapper script that applies a SIF image's `%environment`, which is shell code that must run in the container.
enum SIFLauncher {
    /// The script's path in the unpacked image.
    static let path = "/.godwit-sif"
    /// The environment variable that lists the job's own variables, which override the image's.
    private static let listVariable = "GODWIT_JOB_VARIABLES"

    static func script(for shell: String) -> String {
        #"""
        #!\#(shell)
        for godwit_name in $\#(listVariable); do eval "godwit_kept_$godwit_name=\$$godwit_name"; done
        godwit_source() { [ ! -f "$1" ] || . "$1"; }
        for godwit_file in /.singularity.d/env/*.sh; do godwit_source "$godwit_file"; done
        for godwit_name in $\#(listVariable); do eval "export $godwit_name=\"\$godwit_kept_$godwit_name\""; done
        exec "$@"

        """#
    }

    /// Builds the `GODWIT_JOB_VARIABLES` assignment.
    ///
    /// Only valid shell identifiers are listed, because the script evaluates the names.
    static func variable(keeping names: [String]) -> String {
        let plain = names.filter { name in
            name.first?.isNumber == false && name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "_") }
        }
        return "\(listVariable)=\(plain.joined(separator: " "))"
    }

    /// The prefix for a `job exec` command in a container with this environment.
    static func prefix(in environment: [String]) -> [String] {
        environment.contains { $0.hasPrefix(listVariable + "=") } ? [path] : []
    }
}

extension ImageUnpacker {
    /// Unpacks a SIF image; it runs as under `apptainer run`, or under `apptainer exec` if the job has a command.
    func unpackSIF(_ file: PathDescriptor, named name: String, as key: ImageKey) async throws -> PreparedImage {
        let sif = try SIFFile(file, name: name)
        return try await cache.store(key) { root, _ in
            let result = try await Extractor(into: FileSystem.parent(of: root), timeout: timeout)
                .unpackSquashFS(file, offset: sif.offset, as: FileSystem.name(of: root))
            if reportsFullDisk(result.errorMessage) { throw cache.diskFullError("unpacking \(name)") }
            // unsquashfs exits with 2 if it could not set an owner or create a device file, which is normal without
            // root.
            guard result.isSuccess || result.exit == .exited(code: 2) else {
                throw ContainerError.damagedImage(name, result.errorMessage)
            }
            try requireRootFileSystem(root, name: name)
            let settings = sif.ociConfiguration.flatMap {
                try? JSONDecoder().decode(OCIImage.Configuration.Execution.self, from: Data($0))
            }
            var image = describe(settings, key: key, root: root)
            // Apptainer ignores the image's user, so SIF images are not built to work as that user.
            image.user = nil
            let files = ContainerFiles(root: root, mounts: [], user: .init(uid: 0, gid: 0))
            // Prefer bash, whose syntax Apptainer's built-in interpreter accepts.
            guard let shell = ["/bin/bash", "/bin/sh"].first(where: files.isExecutable) else { return image }
            try withErrorContext("completing the image \(name)") { () throws(SystemError) in
                try FileSystem.setMode(root, 0o755)
                try FileSystem.removeAll(root + SIFLauncher.path)
                try FileSystem.writePlain(Array(SIFLauncher.script(for: shell).utf8), to: root + SIFLauncher.path)
                try FileSystem.setMode(root + SIFLauncher.path, 0o755)
            }
            let runscript = "/.singularity.d/runscript"
            image.entryPoint = files.isExecutable(runscript) ? [runscript] : []
            image.command = []
            // Without this, a generated runscript evaluates its arguments as shell code.
            image.environment = ["SINGULARITY_NO_EVAL=1"]
            image.hasLauncher = true
            return image
        }
    }
}
