package import JobModel
package import ControlMessages
import FoundationEssentials
import LinuxSystem
import Methods
package import Peers
import SwiftProtobuf
import Synchronization
package import Transport

import struct Containers.ContainerError

/// Job output that could not be written to its destination and is kept on this node.
///
/// Each container's output is a folder with a JSON description beside it, because the output may outlast the job's
/// record.
///
/// The results of function calls and the kept files of jobs are stored the same way, in separate folders.
package struct KeptOutputs: Sendable {
    /// How long the result of a direct call is kept.
    package static let resultRetention = Duration.seconds(86400)
    static let resultPrefix = "result."

    private let stateFolder: String
    private var root: String { stateFolder + "/kept-output" }
    private var resultsRoot: String { stateFolder + "/results" }
    private var filesRoot: String { stateFolder + "/kept-files" }

    package init(stateFolder: String) { self.stateFolder = stateFolder }

    /// The sorted IDs of the kept outputs, without the results of calls.
    package var ids: [String] { ids(in: root) }

    /// The identifiers of the results of calls.
    package var resultIDs: [String] { ids(in: resultsRoot) }

    /// The identifiers of the kept files of jobs.
    package var filesIDs: [String] { ids(in: filesRoot) }

    /// Whether this node keeps output or files; it reads only a few names.
    package var hasKeptWork: Bool { !ids.isEmpty || (try? FileSystem.list(filesRoot, limit: 1))?.isEmpty == false }

    /// The identifier of a call's result.
    package static func id(ofResultOf call: JobID) -> String { resultPrefix + call.rawValue }

    private func ids(in root: String) -> [String] {
        guard FileSystem.exists(root) else { return [] }
        return ((try? FileSystem.list(root)) ?? []).filter { !$0.hasSuffix(".json") && FolderTransfer.isSafeName($0) }
    }

    /// The folder of a kept output, which need not exist.
    package func folder(of id: String) throws(RPCFailure) -> String {
        guard FolderTransfer.isSafeName(id), !id.hasSuffix(".json") else {
            throw RPCFailure(.invalid, "this is not an ID of kept output; `godwit output list` shows them")
        }
        return
            "\(id.hasPrefix(Self.resultPrefix) ? resultsRoot : id.hasPrefix(Self.filesPrefix) ? filesRoot : root)/\(id)"
    }

    /// Describes a kept output; release 0.4.0 wrote no description, so one is derived from the folder.
    package func description(of id: String) throws -> WireKeptOutput {
        let path = try folder(of: id)
        var kept = (try? WireKeptOutput(jsonString: FileSystem.readText(path + ".json"))) ?? WireKeptOutput()
        if kept.id != id, let dash = id.lastIndex(of: "-") {
            kept.job = String(id[..<dash].trimmingPrefix(Self.filesPrefix))
            kept.incarnation = UInt32(id[dash...].dropFirst()) ?? 0
            kept.sizeBytes = Self.size(of: path)
            kept.keptUnixSeconds = FileSystem.status(path)?.modified.seconds ?? 0
        }
        kept.id = id
        if kept.isFiles { kept.expiresUnixSeconds = kept.keptUnixSeconds + JobFiles.retention.inSeconds }
        return kept
    }

    /// Keeps a folder by moving it here from elsewhere in the state folder.
    func keep(_ source: String, as description: WireKeptOutput) throws {
        var kept = description
        kept.sizeBytes = Self.size(of: source)
        kept.node = ""
        let path = try folder(of: kept.id)
        try FileSystem.createFolder(FileSystem.parent(of: path), mode: 0o700)
        // On a full disk, writing the description may fail, but the output must still be kept.
        bestEffort("describe kept output", of: kept.id) {
            try FileSystem.writeAtomically(kept.jsonString(), to: path + ".json", mode: 0o600)
        }
        try FileSystem.move(source, to: path)
        OutputChanges.note(.kept(kept.id), in: stateFolder)
    }

    /// Keeps a folder as the result of a call, replacing an earlier attempt's result.
    package func keep(
        _ source: String,
        asResultOf call: JobID,
        of user: UserID,
        in sites: [SiteID]? = nil,
        at time: Timestamp
    ) async throws {
        let id = Self.id(ofResultOf: call)
        if FileSystem.status(source)?.kind != .folder {
            // A previous agent may have moved the folder already.
            if try FileSystem.exists(folder(of: id)) { return }
            try FileSystem.removeAll(source)
            try FileSystem.createFolder(source, mode: 0o700)
        }
        try await tryOnThread {
            try FileSystem.removeAll(folder(of: id))
            let description = WireKeptOutput.with {
                $0.id = id
                $0.job = call.rawValue
                $0.user = user.rawValue
                $0.keptUnixSeconds = time.seconds
                $0.sites = sites?.map(\.rawValue) ?? []
            }
            try keep(source, as: description)
        }
    }

    /// Deletes the results that are older than ``resultRetention``.
    package func expireResults(now: Timestamp) async {
        for id in resultIDs where !Task.isCancelled {
            let kept = Timestamp(seconds: (try? description(of: id))?.keptUnixSeconds ?? 0)
            if now - kept > Self.resultRetention {
                await bestEffort("remove an expired result", of: id) { try await discard(id) }
            }
        }
    }

    /// Deletes the kept files whose time is over, and descriptions whose folder has never arrived.
    package func expireFiles(now: Timestamp) async {
        let expired = await onThread {
            let names = (try? FileSystem.list(filesRoot)) ?? []
            return Set(names.map { $0.hasSuffix(".json") ? String($0.dropLast(5)) : $0 }).filter { id in
                (try? description(of: id)).map { $0.expiresUnixSeconds < now.seconds } == true
            }
        }
        for id in expired where !Task.isCancelled {
            await bestEffort("remove expired files", of: id) { try await discard(id) }
        }
    }

    /// Deletes a kept output, if it exists.
    package func discard(_ id: String) async throws {
        let path = try folder(of: id)
        try await tryOnThread { for path in [path, path + ".json"] { try FileSystem.removeAll(path) } }
        OutputChanges.note(.kept(id), in: stateFolder)
    }

    private static func size(of folder: String) -> UInt64 {
        ((try? FileSystem.tree(at: folder)) ?? []).filter { $0.status.kind == .file }.reduce(0) {
            min($0 + UInt64(clamping: $1.status.size.rawValue), 1 << 62)
        }
    }

    // MARK: Transfer

    /// Streams a kept output, or the path in kept files that the order names, under the name of its ID.
    package func send(_ order: WireKeptOutputOrder, _ emit: (WireKeptOutputPiece) async throws -> Void) async throws {
        let id = order.id
        let whole = try folder(of: order.id)
        guard FileSystem.exists(whole) else { throw RPCFailure(.notFound, "the output \(id) is not kept here") }
        let path = order.path.isEmpty ? whole : try await tryOnThread { try location(of: order.path, in: id) }
        // Releases up to 0.5.0 kept output with names that are not UTF-8, which cannot be sent.
        _ = await onThread { StorableTree(changing: path) }
        for entry in try await tryOnThread({ try FileSystem.tree(at: path) })
        where order.onlyPath.isEmpty || order.onlyPath == id + entry.path {
            var piece = WireKeptOutputPiece()
            piece.path = id + entry.path
            piece.mode = entry.status.mode
            switch entry.status.kind {
            case .other: continue
            case .folder: piece.kind = .folder
            case .symbolicLink:
                piece.kind = .link
                piece.data = Data((FileSystem.linkTarget(path + entry.path) ?? "").utf8)
            case .file:
                piece.kind = .file
                piece.sizeBytes = UInt64(clamping: entry.status.size.rawValue)
                piece.modifiedUnixNanoseconds = entry.status.modified.rawValue
            }
            try await emit(piece)
            guard piece.kind == .file, !order.withoutData else { continue }
            try await FolderTransfer.sendFile(path + entry.path) { chunk in try await emit(.with { $0.data = chunk }) }
        }
    }

    /// Moves all kept output and files from another node to this one.
    ///
    /// `check` throws if the other node is not entitled to hold an output, and otherwise returns the free-space check
    /// for its transfer. Output that does not fit stays on the other node, and the rest is still moved.
    ///
    /// - Returns: why the first output was left behind; nil if all were moved.
    package func transferAll(
        from node: NodeID,
        through link: any PeerLink,
        check: (WireKeptOutput) async throws -> (@Sendable () async throws -> Void)?
    ) async throws -> String? {
        let order = WireKeptOutputOrder.with {
            $0.withResults = true
            $0.withFiles = true
        }
        var skippedIDs = Set<String>()
        var reason = String?.none
        // Each reply lists only the oldest outputs, so ask again until none is left to move.
        while case let outputs = try await link.call(.keptOrder, order, on: node).outputs.filter({
            !skippedIDs.contains($0.id)
        }),
            !outputs.isEmpty
        {
            for kept in outputs {
                let requireSpace = try await check(kept)
                do { try await transfer(kept, from: node, through: link, requireSpace: requireSpace) } catch {
                    var refusal: String? = (error as? ContainerError)?.reason
                    if let failure = error as? RPCFailure, failure.reason.code == .dataResidency {
                        refusal =
                            "It may not leave its site, which has no voter to take it; use `godwit output fetch` there"
                    }
                    guard !Task.isCancelled, let refusal else { throw error }
                    skippedIDs.insert(kept.id)
                    reason = reason ?? refusal
                }
            }
        }
        return reason
    }

    /// Moves a kept output to this node; the other node deletes its copy only when the new one is on disk.
    ///
    /// `requireSpace` is called before each piece, and throws a `ContainerError` to end the transfer.
    package func transfer(
        _ kept: WireKeptOutput,
        from node: NodeID,
        through link: any PeerLink,
        requireSpace: (@Sendable () async throws -> Void)?
    ) async throws {
        var order = WireKeptOutputOrder.with { $0.id = kept.id }
        // An earlier attempt may have completed the copy.
        if try !FileSystem.exists(folder(of: kept.id)) {
            try await receive(kept, from: node, requireSpace: requireSpace) { [order] take in
                try await link.stream(.keptRead, order, from: node, receive: take)
            }
        }
        order.step = .discard
        _ = try await link.call(.keptOrder, order, on: node)
    }

    /// Keeps the pieces that `fetch` passes to its callback, once all have arrived.
    func receive(
        _ kept: WireKeptOutput,
        from node: NodeID,
        requireSpace: (@Sendable () async throws -> Void)?,
        _ fetch: (@escaping @Sendable (WireKeptOutputPiece) async throws -> Void) async throws -> Void
    ) async throws {
        try await FolderTransfer(stateFolder: stateFolder).withStagingFolder(for: node) { staging in
            let receiver = Receiver(root: staging)
            try await fetch { piece in
                try FolderTransfer.requireSpace(in: staging)
                try await requireSpace?()
                try receiver.write(piece)
            }
            try await tryOnThread {
                try receiver.writer.withLock { try $0.finish() }
                guard FileSystem.status("\(staging)/\(kept.id)")?.kind == .folder else {
                    throw RPCFailure(.conflict, "node \(node) did not send the kept output \(kept.id)")
                }
                try keep("\(staging)/\(kept.id)", as: kept)
            }
        }
    }

    private final class Receiver: Sendable {
        let writer: Mutex<TreeWriter>

        init(root: String) { writer = Mutex(TreeWriter(root: root)) }

        func write(_ piece: WireKeptOutputPiece) throws {
            let kinds: [WireKeptOutputPiece.Kind: FileSystem.Status.Kind] = [
                .file: .file, .folder: .folder, .link: .symbolicLink,
            ]
            try writer.withLock { writer in
                guard piece.kind != .more else { return try writer.append(Array(piece.data)) }
                try writer.add(
                    kinds[piece.kind] ?? .other,
                    at: piece.path,
                    mode: piece.mode,
                    modified: Timestamp(rawValue: piece.modifiedUnixNanoseconds),
                    bytes: Array(piece.data)
                )
            }
        }
    }
}
