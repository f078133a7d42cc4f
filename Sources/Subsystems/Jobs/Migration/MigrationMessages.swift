import AgentMessages
import Checkpointing
import JobModel
import struct Containers.ImageKey
import struct Containers.PinnedImage
import ControlMessages
import FoundationEssentials
import ImageStore
import SwiftProtobuf
import Transport

/// The destination's request for a dump, or for a description of the container.
package struct MigrationRequest: Sendable, Equatable {
    var job: JobID
    /// The number of the migration, counted per job.
    var number: UInt64
    /// The number of regions that the destination already has.
    var skip = 0
    /// Whether only the ``MigrationFacts`` are requested, which are known before the dump.
    var isInquiry = false
    /// In an inquiry, whether the destination supports post-copy.
    var supportsPostCopy = false
    /// In an inquiry, asks for up to this many bytes of the running job's memory instead of the facts.
    var preCopyLimit = 0
    /// The number of pre-copied pages that the destination has.
    var preCopiedPages = 0
}

/// One message in the stream of a dump.
package struct MigrationPart: Sendable, Equatable {
    var facts = MigrationFacts()
    /// The dump's files; only the first part lists them.
    var files: [DumpFile] = []
    var pieces: [DumpPiece] = []
    /// The value of `skip` that resumes the stream after this part.
    var next = 0
}

extension MigrationRequest {
    var wire: WireMigrationFetchRequest {
        .with { request in
            request.job = job.rawValue
            request.number = number
            request.skip = UInt32(clamping: skip)
            request.inquiry = isInquiry
            request.lazy = supportsPostCopy
            request.preCopyLimit = UInt64(clamping: preCopyLimit)
            request.preCopiedPages = UInt32(clamping: preCopiedPages)
        }
    }

    /// Decodes a request without validation; an invalid request matches no migration.
    init(_ wire: WireMigrationFetchRequest) {
        self.init(
            job: JobID(rawValue: wire.job),
            number: wire.number,
            skip: Int(wire.skip),
            isInquiry: wire.inquiry,
            supportsPostCopy: wire.lazy,
            preCopyLimit: Int(clamping: wire.preCopyLimit),
            preCopiedPages: Int(wire.preCopiedPages)
        )
    }
}

extension MigrationPart {
    var wire: WireMigrationFetchReply {
        .with { reply in
            reply.image = facts.image?.key.rawValue ?? ""
            reply.digest = facts.image?.registryDigest ?? ""
            reply.memory = UInt64(max(0, facts.memory.rawValue))
            reply.lazy = facts.isLazy
            reply.widthVcpus = facts.usableVCPUs?.rawValue ?? 0
            reply.files = files.map { file in
                .with { wire in
                    wire.name = file.name
                    wire.kind =
                        switch file.kind {
                        case .image: .image
                        case .folder: .folder
                        case .layer: .layer
                        }
                    wire.mode = UInt32(file.mode)
                    wire.size = file.size
                }
            }
            reply.regions = pieces.map(\.wire)
            reply.next = UInt32(clamping: next)
        }
    }

    /// Decodes a part; throws `RPCFailure` if it is malformed.
    init(_ wire: WireMigrationFetchReply) throws {
        let memory = ByteCount(rawValue: Int64(clamping: wire.memory))
        let image = PinnedImage(
            ImageKey(rawValue: wire.image),
            registryDigest: wire.digest.isEmpty ? nil : wire.digest
        )
        facts = MigrationFacts(
            image: wire.image.isEmpty ? nil : image,
            memory: memory,
            isLazy: wire.lazy,
            usableVCPUs: wire.widthVcpus > 0 ? VCPUCount(wire.widthVcpus) : nil
        )
        files = try wire.files.map { file in
            guard file.mode <= 0o7777 else { throw Self.malformedReply }
            let kind: ImageFile.Kind =
                switch file.kind {
                case .image: .image
                case .folder: .folder
                case .layer: .layer
                case .UNRECOGNIZED: throw Self.malformedReply
                }
            return DumpFile(name: file.name, kind: kind, mode: UInt16(file.mode), size: file.size)
        }
        pieces = try wire.regions.map { try DumpPiece($0) }
        next = Int(wire.next)
    }

    fileprivate static var malformedReply: RPCFailure {
        RPCFailure(.internal, "the other agent sent malformed migration data: upgrade the older agent")
    }
}

extension DumpPiece {
    fileprivate var wire: WireMigrationRegion {
        .with { wire in
            wire.file = UInt32(clamping: file)
            wire.offset = region.rawOffset
            wire.length = UInt32(clamping: region.rawLength)
            wire.encoding = UInt32(region.encoding.rawValue)
            wire.pages = region.pages
            wire.checksum = region.checksum
            wire.stored = Data(stored)
            wire.referencedPages = references.pages
            wire.references = references.numbers
        }
    }

    /// Decodes a piece; throws `RPCFailure` if it is malformed.
    fileprivate init(_ wire: WireMigrationRegion) throws {
        guard let encoding = ImageRegion.Encoding(rawValue: UInt8(clamping: wire.encoding)), encoding != .zero else {
            throw MigrationPart.malformedReply
        }
        self.init(
            file: Int(wire.file),
            region: ImageRegion(
                rawOffset: wire.offset,
                rawLength: UInt64(wire.length),
                storedLength: UInt32(clamping: wire.stored.count),
                encoding: encoding,
                pages: wire.pages,
                checksum: wire.checksum
            ),
            stored: [UInt8](wire.stored)
        )
        references = PageReferences(pages: wire.referencedPages, numbers: wire.references)
    }
}

extension PagesRequest {
    var wire: WireMigrationPagesRequest {
        .with { request in
            request.job = job.rawValue
            request.number = number
            request.process = process
            request.runs = runs.map { run in
                .with { wire in
                    wire.address = run.address
                    wire.pages = UInt32(clamping: run.pageCount)
                }
            }
            request.urgent = isUrgent
        }
    }

    /// Decodes a request; throws `RPCFailure` if it asks for more pages than fit into one reply.
    init(_ wire: WireMigrationPagesRequest) throws {
        let runs = wire.runs.map { PageRun(address: $0.address, pageCount: UInt64($0.pages)) }
        guard (1...Int(Self.pageLimit)).contains(runs.count), runs.allSatisfy({ $0.pageCount > 0 }),
            runs.reduce(0, { $0 + $1.pageCount }) <= Self.pageLimit
        else {
            throw RPCFailure(.invalid, "a request for memory names 1 to \(Self.pageLimit) pages")
        }
        self.init(
            job: JobID(rawValue: wire.job),
            number: wire.number,
            process: wire.process,
            runs: runs,
            isUrgent: wire.urgent
        )
    }
}

/// Encodes and decodes a reply with pages.
enum PagesReply {
    static func wire(_ pieces: [DumpPiece]) -> WireMigrationPagesReply { .with { $0.regions = pieces.map(\.wire) } }

    static func pieces(_ wire: WireMigrationPagesReply) throws -> [DumpPiece] {
        try wire.regions.map { try DumpPiece($0) }
    }
}
