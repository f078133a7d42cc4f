import ClusterState
import ControlMessages
import DatasetFiles
import FoundationEssentials
import JobModel
import SwiftProtobuf
import TLS
import Transport

extension RPCCall {
    /// The user who made the request.
    var requester: UserID { UserID(rawValue: peer.commonName) }
}

extension DatasetContent.Origin {
    /// An empty source means an upload.
    init(_ source: WireDatasetSource) throws {
        let text = source.place
        if text.isEmpty {
            self = .stored
        } else if let place = S3Location(text: text), SecretUse.isValidName(source.login) {
            self = .storage(place: place, login: source.login)
        } else if text == absolute(text, from: "/"), text.utf8.count <= 1024, !text.utf8.contains(0) {
            self = .folder(path: text)
        } else {
            throw RPCFailure(.invalid, "a source is s3://BUCKET/PREFIX with the name of a secret, or an absolute path")
        }
    }

    var wire: WireDatasetSource? {
        switch self {
        case .stored: nil
        case .storage(let place, let login):
            .with {
                $0.place = place.description
                $0.login = login
            }
        case .folder(let path): .with { $0.place = path }
        }
    }
}

extension WireDatasetTransferReply {
    init(_ content: DatasetContent) {
        self.init()
        manifest = content.manifest
        sizeBytes = UInt64(content.size.rawValue)
        fileCount = UInt64(content.fileCount)
    }

    init(_ name: DatasetID, _ version: DatasetVersion?) {
        self = version.map { Self($0.content) } ?? Self()
        self.name = name.rawValue
        self.version = UInt32(version?.id.number ?? 0)
    }
}

extension WireDatasetReadRequest {
    init(_ id: DatasetVersionID, for job: JobID?) {
        self.init()
        name = id.name.rawValue
        version = UInt32(id.number)
        self.job = job?.rawValue ?? ""
    }

    var id: DatasetVersionID { DatasetVersionID(DatasetID(rawValue: name), Int(version)) }
}

extension Selection {
    var wire: WireDatasetSelection {
        .with {
            $0.bitmap = Data(bitmap)
            $0.offsetBytes = UInt64(offset)
        }
    }
}
