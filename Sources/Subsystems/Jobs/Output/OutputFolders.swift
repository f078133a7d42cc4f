package import JobModel
package import ControlMessages
import FoundationEssentials
import Glibc
import LinuxSystem
import SwiftProtobuf
import Waiting

/// Moves the logs of ended containers from a machine that autoscaling removes to a permanent node.
package struct OutputFolders: Sendable {
    private let stateFolder: String
    private var folder: String { stateFolder + "/logs" }
    private var transfer: FolderTransfer { FolderTransfer(stateFolder: stateFolder) }

    package init(stateFolder: String) { self.stateFolder = stateFolder }

    /// Streams the log files of the jobs that had a container here since the given time.
    package func send(since moment: Timestamp, _ emit: (WireOutputFetchReply) async throws -> Void) async throws {
        // Logs reach the archive only when their container is removed, shortly after its exit is reported.
        try await waitUntil(within: .seconds(5), every: .milliseconds(50)) {
            (try? FileSystem.list(stateFolder + "/containers"))?.isEmpty != false
        }
        for job in try LogArchive(folder: folder).jobs()
        where FileSystem.status("\(folder)/\(job)")?.modified ?? .epoch >= moment {
            for incarnation in ((try? FileSystem.list("\(folder)/\(job)")) ?? []).compactMap({ UInt32($0) }) {
                let path = "\(folder)/\(job)/\(incarnation)"
                for name in (try? FileSystem.list(path)) ?? [] where FileSystem.status("\(path)/\(name)")?.kind == .file
                {
                    try await FolderTransfer.sendFile("\(path)/\(name)") { chunk in
                        try await emit(
                            .with {
                                $0.job = job.rawValue
                                $0.incarnation = incarnation
                                $0.file = name
                                $0.content = chunk
                            }
                        )
                    }
                }
            }
        }
    }

    /// Deletes the partial transfers of a previous agent.
    package func removeLeftovers() { transfer.removeLeftovers() }

    /// Stores the log files that `fetch` passes to its callback; existing logs are not replaced.
    package func receiveLogs(
        from machine: NodeID,
        _ fetch: (@escaping @Sendable (WireOutputFetchReply) throws -> Void) async throws -> Void
    ) async throws {
        try await transfer.withStagingFolder(for: machine) { staging in
            try await fetch { piece in
                guard [piece.job, piece.file].allSatisfy(FolderTransfer.isSafeName) else {
                    throw FolderTransfer.Failure(description: "\(machine) sent an invalid job or file name")
                }
                try FolderTransfer.requireSpace(in: staging)
                let path = "\(staging)/\(piece.job)/\(piece.incarnation)"
                try FileSystem.createFolder(path, mode: 0o700)
                let file = try OwnedDescriptor(opening: "\(path)/\(piece.file)", O_WRONLY | O_CREAT | O_APPEND)
                try file.write([UInt8](piece.content), path: path)
            }
            try install(from: staging)
        }
    }

    private func install(from staging: String) throws {
        for job in try FileSystem.list(staging) {
            try FileSystem.createFolder("\(folder)/\(job)", mode: 0o700)
            for incarnation in try FileSystem.list("\(staging)/\(job)")
            where !FileSystem.exists("\(folder)/\(job)/\(incarnation)") {
                try FileSystem.move("\(staging)/\(job)/\(incarnation)", to: "\(folder)/\(job)/\(incarnation)")
            }
        }
    }

    /// The job output that is kept here because it could not be written to its destination.
    package var keptOutputs: KeptOutputs { KeptOutputs(stateFolder: stateFolder) }
}
