package import JobModel
package import ControlMessages
import FoundationEssentials
import Glibc
import LinuxSystem
import SwiftProtobuf

/// Takes the output of ended containers from a machine that is about to go to a node that stays.
package struct OutputFolders: Sendable {
    /// Why output was not kept.
    package struct Problem: Error, CustomStringConvertible {
        /// For the log.
        package let description: String
    }

    /// Bytes of one message.
    private static let pieceSize = 256 << 10
    /// The keeper votes, and its log must never lack room for the sake of output.
    private static let reserve = ByteCount.gibibytes(2)

    private let stateFolder: String
    private var folder: String { stateFolder + "/logs" }
    private var arrivals: String { stateFolder + "/logs-arriving" }

    /// Those of an agent.
    package init(stateFolder: String) { self.stateFolder = stateFolder }

    /// Hands out the files of the jobs that had a container here since some moment.
    package func send(since moment: Timestamp, _ emit: (WireOutputFetchReply) async throws -> Void) async throws {
        // A container is removed a moment after its end is known, and its output comes here then.
        for _ in 0..<100 where (try? FileSystem.list(stateFolder + "/containers"))?.isEmpty == false {
            try await Task.sleep(for: .milliseconds(50))
        }
        for job in try LogArchive(folder: folder).jobs()
        where FileSystem.status("\(folder)/\(job)")?.modified ?? .epoch >= moment {
            for incarnation in ((try? FileSystem.list("\(folder)/\(job)")) ?? []).compactMap({ UInt32($0) }) {
                let path = "\(folder)/\(job)/\(incarnation)"
                for name in (try? FileSystem.list(path)) ?? [] where FileSystem.status("\(path)/\(name)")?.kind == .file
                {
                    let file = try OwnedDescriptor(opening: "\(path)/\(name)", O_RDONLY)
                    while case let bytes = try file.read(upTo: Self.pieceSize), !bytes.isEmpty {
                        try await emit(
                            .with {
                                $0.job = job.rawValue
                                $0.incarnation = incarnation
                                $0.file = name
                                $0.content = Data(bytes)
                            }
                        )
                    }
                }
            }
        }
    }

    /// Deletes what had half arrived when an earlier agent ended.
    package func removeLeftovers() { try? FileSystem.removeAll(arrivals) }

    /// Keeps what `fetch` hands to the function that it is given; what is here already stays as it is.
    package func keep(
        from machine: NodeID,
        _ fetch: (@escaping @Sendable (WireOutputFetchReply) throws -> Void) async throws -> Void
    ) async throws {
        let arriving = newArrival(from: machine)
        defer { try? FileSystem.removeAll(arriving) }
        try FileSystem.createFolder(arriving, mode: 0o700)
        try await fetch { piece in
            guard [piece.job, piece.file].allSatisfy(Self.isPlain) else {
                throw Problem(description: "\(machine) sent a file of no job")
            }
            try Self.requireRoom(at: arriving)
            let path = "\(arriving)/\(piece.job)/\(piece.incarnation)"
            try FileSystem.createFolder(path, mode: 0o700)
            let file = try OwnedDescriptor(opening: "\(path)/\(piece.file)", O_WRONLY | O_CREAT | O_APPEND)
            try file.write([UInt8](piece.content), path: path)
        }
        for job in try FileSystem.list(arriving) {
            try FileSystem.createFolder("\(folder)/\(job)", mode: 0o700)
            for incarnation in try FileSystem.list("\(arriving)/\(job)")
            where !FileSystem.exists("\(folder)/\(job)/\(incarnation)") {
                try FileSystem.move("\(arriving)/\(job)/\(incarnation)", to: "\(folder)/\(job)/\(incarnation)")
            }
        }
    }

    /// The output that could not be stored.
    package var kept: KeptOutputs { KeptOutputs(stateFolder: stateFolder) }

    /// A new path each time: a fetch that was broken off may still be writing.
    func newArrival(from machine: NodeID) -> String { "\(arrivals)/\(machine)-\(UInt64.random(in: .min ... .max))" }

    static func requireRoom(at folder: String) throws {
        guard try FileSystem.space(at: folder).available > reserve else {
            throw Problem(description: "less than \(reserve) are free in \(FileSystem.parent(of: folder))")
        }
    }

    static func isPlain(_ name: String) -> Bool {
        (1...128).contains(name.utf8.count) && !name.hasPrefix(".")
            && !name.utf8.contains { $0 == 0 || $0 == UInt8(ascii: "/") }
    }
}
