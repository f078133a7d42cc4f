package import JobModel
import StateCore

/// A feature's data in the record of a service or function, with the rules that keep it in step with that record.
///
/// Only full replicas have attachments: views and the archive do not.
package protocol JobAttachment: Sendable, Codable, Equatable {
    /// Its key in the stored record, which must never change.
    static var storedName: String { get }

    /// Called when a file has been applied to a service or function, whether or not that has this attachment.
    static func didApply(_ file: JobSpecification, to id: JobID, in jobs: inout JobTransaction)

    /// Called after any change of a record that has this attachment, also when its removal begins.
    static func reconcile(_ id: JobID, in jobs: inout JobTransaction)

    /// What a removed record gets back when it is restored from the trash.
    var restored: Self { get }
}

/// The attachments of one record, at most one of each type.
package struct JobAttachments: Sendable {
    /// Sorted by their stored names.
    private(set) var all: [any JobAttachment] = []

    /// The attachment of a type.
    package internal(set) subscript<Value: JobAttachment>(_: Value.Type) -> Value? {
        get { all.lazy.compactMap { $0 as? Value }.first }
        set {
            all.removeAll { $0 is Value }
            if let newValue { insert(newValue) }
        }
    }

    var restored: JobAttachments { JobAttachments(all: all.map { $0.restored }) }

    private mutating func insert(_ value: any JobAttachment) {
        all.insert(value, at: all.count { type(of: $0).storedName < type(of: value).storedName })
    }
}

extension JobAttachments: Equatable {
    package static func == (left: Self, right: Self) -> Bool {
        left.all.elementsEqual(right.all) { $0.equals($1) }
    }
}

extension JobAttachment {
    fileprivate func equals(_ other: any JobAttachment) -> Bool { self == other as? Self }
}

extension JobAttachments: Codable {
    /// Reads the attachments of the types that the decoder knows.
    package init(from decoder: any Decoder) throws {
        let container = try decoder.container(keyedBy: StoredKey.self)
        func read<Value: JobAttachment>(_ type: Value.Type) throws -> (any JobAttachment)? {
            try container.decodeIfPresent(type, forKey: StoredKey(stringValue: type.storedName))
        }
        for type in decoder.userInfo[.jobAttachments] as? [any JobAttachment.Type] ?? [] {
            if let value = try read(type) { insert(value) }
        }
    }

    package func encode(to encoder: any Encoder) throws {
        var container = encoder.container(keyedBy: StoredKey.self)
        for value in all { try container.encode(value, forKey: StoredKey(stringValue: type(of: value).storedName)) }
    }
}

extension JobRecord {
    /// A feature's data about this service or function.
    package func attachment<Value: JobAttachment>(_ type: Value.Type) -> Value? { flow?.attachments[type] }

    /// The record without the data of features.
    package var withoutAttachments: JobRecord {
        guard flow?.attachments.all.isEmpty == false || flow?.removal?.attachments != nil else { return self }
        var record = self
        record.flow?.attachments = JobAttachments()
        record.flow?.removal?.attachments = nil
        return record
    }
}

extension JobTable {
    /// Tells the features that a file has been applied to a service or function.
    mutating func attach(
        _ file: JobSpecification,
        to id: JobID,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        for type in cluster.attachments {
            transaction(at: time, in: cluster, into: &acceptance) { type.didApply(file, to: id, in: &$0) }
        }
    }

    /// Lets the features react to a change of a record that has their attachments.
    mutating func reconcileAttachments(
        of id: JobID,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        for value in records[id]?.flow?.attachments.all ?? [] {
            transaction(at: time, in: cluster, into: &acceptance) { type(of: value).reconcile(id, in: &$0) }
        }
    }
}
