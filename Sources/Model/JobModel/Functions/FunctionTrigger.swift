/// A watched location in which new files start calls of a function.
package struct FunctionTrigger: Sendable, Codable, Equatable {
    /// The location that is watched.
    package enum Source: Sendable, Codable, Equatable, CustomStringConvertible {
        /// An absolute path on the nodes, with the folders below it.
        case folder(path: String)
        /// The S3 objects whose keys begin with the location's key and a slash.
        case storage(S3Location)
        /// The studies on an Orthanc DICOM server; the URL has no trailing slash.
        case dicom(url: String)
        /// The studies of a DICOMweb service; `filter` is empty, or the query of a search for studies.
        case dicomWeb(url: String, filter: String)
        /// The messages of a queue, which is read instead of listed.
        case queue(QueueLocation)

        package var description: String {
            switch self {
            case .folder(let text), .dicom(let text): text
            case .storage(let place): place.description
            case .queue(let location): location.description
            case .dicomWeb(let url, let filter): filter.isEmpty ? url : "\(url)?\(filter)"
            }
        }
    }

    /// What happens to the files that are there when the trigger is created.
    package enum ExistingFilePolicy: String, Sendable, Codable, CaseIterable {
        case process, skip
    }

    package var source: Source
    /// The owner's secret with the credentials for S3 or SQS, or with `USER:PASSWORD` for a DICOM server or RabbitMQ.
    package var login: String?
    /// The file name suffixes that start a call; an empty list accepts all names.
    package var suffixes: [String] = []
    package var existing = ExistingFilePolicy.process
    /// The time between two listings when no event arrives.
    package var interval = Duration.seconds(10)
    /// How long a file in a folder or a DICOMweb study must be unchanged, unless its writer is known to have finished.
    package var settleTime = Duration.seconds(5)
    /// The name of a marker file that signals that an upload to a folder is complete.
    ///
    /// If set, a file starts a call only once the marker exists in the file's folder or in a parent folder.
    package var marker: String?

    package init(_ source: Source) {
        self.source = source
        // Scanners pause between the series of a study. Orthanc's own default is the same.
        if isDICOMweb { settleTime = .seconds(60) }
    }

    /// Whether the source is a DICOMweb service, which says neither when a study arrived nor whether it is complete.
    package var isDICOMweb: Bool { if case .dicomWeb = source { true } else { false } }

    /// The folder that is listed; nil for other sources.
    package var folder: String? { if case .folder(let path) = source { path } else { nil } }

    /// The queue that is read; nil for other sources.
    package var queue: QueueLocation? { if case .queue(let location) = source { location } else { nil } }

    /// Whether the suffixes select a name.
    package func selects(_ name: String) -> Bool {
        suffixes.isEmpty || suffixes.contains { name.utf8.reversed().starts(with: $0.utf8.reversed()) }
    }

    /// Whether results that are stored at a destination could appear in this trigger's listing.
    package func watches(_ destination: JobOutput.Destination) -> Bool { destination.overlaps(source.description) }
}

extension JobOutput.Destination {
    /// Whether a path or S3 URL is at, inside or above this destination.
    package func overlaps(_ place: String) -> Bool {
        // A path never matches an S3 URL, because their first components differ.
        func components(_ text: String) -> [Substring] { text.split(separator: "/") }
        let own = components(description)
        let other = components(place)
        return own.starts(with: other) || other.starts(with: own)
    }
}

/// One version of a finished file, object or study, as a listing shows it.
package struct SourceObject: Sendable, Equatable {
    /// The path below the trigger's folder or prefix, or the ID of a study; it may name a patient.
    package var name: String
    /// A value that changes exactly when the content changes.
    ///
    /// It is an object's ETag, a file's size and modification time, or the number of images in a study.
    package var version: String
    /// The object's size; 0 if it is unknown.
    package var size: ByteCount
    /// When this version appeared, by the clock of the source.
    package var arrivalTime: Timestamp
    /// The file's creation time.
    ///
    /// It is set only if the creation time is known and the modification time is unreliable, because that time may have
    /// been copied from another file.
    package var creationTime: Timestamp?

    package init(name: String, version: String, size: ByteCount, arrivalTime: Timestamp) {
        self.name = name
        self.version = version
        self.size = size
        self.arrivalTime = arrivalTime
    }
}
