import Checkpointing
import JobModel
import LinuxSystem
import Testing

@testable import Containers

/// Checks the explanations against real logs of runc and CRIU; `Recorded/record` records another version.
@Suite struct RecordedFailureTests {
    private static let folder = FileSystem.parent(of: #filePath) + "/Recorded"

    /// The recorded outputs of a program, of each version, by the name of the failure.
    private static func logs(_ program: String) throws -> [(name: String, path: String)] {
        try FileSystem.list(folder).filter { $0.hasPrefix("\(program)-") }.flatMap { version in
            try FileSystem.list("\(folder)/\(version)").map { (String($0.dropLast(4)), "\(folder)/\(version)/\($0)") }
        }
    }

    private static let dumps = [
        "connection": "has an established TCP connection",
        "connection-not-accepted": "In-flight connection",
        "deleted-file-too-large": "holds /tmp/deleted open, a deleted file",
        "file-with-another-name": "holds /tmp/first open, whose name was deleted",
        "named-semaphore": "holds /dev/shm/first open",
        "watched-folder": "watches a file or folder for changes (inotify)",
        "io-uring": "io_uring",
        "device": "has a device open",
        "file-of-the-node": "or a file that lies outside the container",
        "socket-of-the-node": "a Unix socket of a process outside",
        "debugger": "a debugger may be attached",
        "message-queue": "holds a POSIX message queue open",
        "limits-of-another-user": "does not run as root",
    ]

    private static let obstructedRestores = [
        "port-busy": "the network port 7003, which the program uses, is taken",
        "program-of-other-build": "the program or library /out/program has changed",
        "address-missing": "an address that the program uses does not exist",
        "file-missing": "the file /out/data, which the program had open, is missing",
        "file-of-other-size": "the file /out/data, which the program had open, has 10 bytes and had 5",
        "file-of-other-mode": "the file /out/data, which the program had open, has different permissions",
        "memory-too-small": "its processes were killed before they ran",
    ]

    @Test func `Each recorded failure of CRIU gets the right explanation`() throws {
        for log in try Self.logs("criu") {
            let isDump = Self.dumps[log.name] != nil
            let error = CRIULog.failure(
                isDump ? .checkpointFailed : .restoreFailed,
                "It failed",
                log: log.path,
                complaint: ""
            )
            switch log.name {
            case "disk-full": #expect(error.code == .diskFull)
            case "images-incomplete": #expect(error.code == .restoreFailed, "the images are at fault")
            default:
                let words = try #require(Self.dumps[log.name] ?? Self.obstructedRestores[log.name], "\(log.name)")
                #expect(error.reason.contains(words), "\(log.name): \(error.reason)")
                #expect(error.code == (isDump ? .checkpointFailed : .restoreObstructed), "\(log.name)")
            }
        }
    }

    @Test func `A blocker for a restore does not mark the checkpoint as damaged`() throws {
        for log in try Self.logs("criu") where Self.dumps[log.name] == nil {
            let error = CRIULog.failure(.restoreFailed, "It failed", log: log.path, complaint: "")
            switch error.restoreProblem {
            case .unavailable: #expect(log.name != "images-incomplete")
            case .refused, .damaged: #expect(log.name == "images-incomplete", "\(log.name) costs the job its work")
            }
        }
    }

    @Test func `Every known CRIU error appears in a recorded log`() throws {
        let lines = try Self.logs("criu").flatMap { CRIULog.errors(in: try FileSystem.readText($0.path)) }
        for cause in CRIULog.causes {
            #expect(lines.contains { cause.diagnosis(of: $0) != nil }, "\(cause.patterns) is never said")
        }
    }

    /// The script cannot reproduce a briefly exceeded limit, or a refusal by a file server.
    @Test func `Errors that cannot be reproduced appear in runc's executable`() async throws {
        let runc = try Tool("runc").path
        for words in ["OOM-killed", "chdir to cwd"] {
            let found = try await Tool("grep").run(
                ["--quiet", "--text", "--fixed-strings", words, runc],
                timeout: .seconds(60)
            )
            #expect(found.isSuccess, "runc never says '\(words)'")
        }
    }

    @Test func `Each recorded failure of runc gets the right explanation`() throws {
        let words = [
            "program-not-in-path": "The image has no program \"x\"",
            "program-missing": "The image has no program \"x\"",
            "program-not-executable": "\"x\" in the image cannot be executed",
            "program-is-folder": "\"/etc\" in the image is a folder",
            "working-directory-missing": "The working directory \"/text\"",
            "mount-file-over-folder": "/etc/passwd could not be mounted at /out",
            "mount-in-read-only": "/etc/passwd could not be mounted at /out: the mount point does not exist",
            "memory-limit-too-low": "The memory limit of 256 KiB is too low",
        ]
        for log in try Self.logs("runc") where log.name != "folder-missing" {
            let message = try #require(RuntimeLog.lastError(in: try FileSystem.readText(log.path)))
            var request = StartRequest(
                id: ContainerID(rawValue: "a-1"),
                image: PreparedImage(key: ImageKey(rawValue: "folder-0"), rootFolder: "/")
            )
            request.command = [log.name == "program-is-folder" ? "/etc" : "x"]
            request.workingDirectory = "/text"
            request.memoryLimit = .kibibytes(256)
            request.mounts = [.init(source: "/etc/passwd", target: "/out", isReadOnly: false)]
            let error = RuntimeLog.explain(message, request)
            #expect(error.reason.contains(try #require(words[log.name])), "\(log.name): \(error.reason)")
        }
    }
}
