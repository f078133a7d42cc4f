import ClusterState
import JobModel
import Storage

/// The jobs in one part of a snapshot, with each distinct specification stored once.
///
/// The specifications of many jobs, such as the tasks of an array, differ only in their names.
struct JobBatch: Sendable {
    var jobs: [JobRecord]
}

extension JobBatch: Codable {
    private enum CodingKeys: String, CodingKey {
        case specifications, jobs
    }

    /// A record that refers to its specification by its position in the batch.
    private struct Entry: Encodable {
        enum CodingKeys: String, CodingKey {
            case name, specification
        }

        let job: JobRecord
        let position: Int

        func encode(to encoder: any Encoder) throws {
            var container = encoder.container(keyedBy: CodingKeys.self)
            try container.encode(job.specification.name, forKey: .name)
            try container.encode(position, forKey: .specification)
            try job.encodeWithoutSpecification(to: encoder)
        }
    }

    init(from decoder: any Decoder) throws {
        let container = try decoder.container(keyedBy: CodingKeys.self)
        let specifications = try container.decode([JobSpecification].self, forKey: .specifications)
        var entries = try container.nestedUnkeyedContainer(forKey: .jobs)
        jobs = []
        while !entries.isAtEnd {
            let record = try entries.superDecoder()
            let entry = try record.container(keyedBy: Entry.CodingKeys.self)
            let position = try entry.decode(Int.self, forKey: .specification)
            guard specifications.indices.contains(position) else {
                throw StorageError(.damaged, "A job in the snapshot refers to a specification that is missing.")
            }
            var specification = specifications[position]
            specification.name = try entry.decode(String.self, forKey: .name)
            jobs.append(try JobRecord(from: record, specification: specification))
        }
    }

    func encode(to encoder: any Encoder) throws {
        var specifications: [JobSpecification] = []
        // Compare bytes: equal strings may differ in their Unicode normalization, and then name different files.
        var positions: [[UInt8]: Int] = [:]
        let entries = try jobs.map { job in
            var unnamed = job.specification
            unnamed.name = ""
            let bytes = try StateCoding.encode(unnamed)
            if let position = positions[bytes] { return Entry(job: job, position: position) }
            positions[bytes] = specifications.count
            specifications.append(unnamed)
            return Entry(job: job, position: specifications.count - 1)
        }
        var container = encoder.container(keyedBy: CodingKeys.self)
        try container.encode(specifications, forKey: .specifications)
        try container.encode(entries, forKey: .jobs)
    }
}
