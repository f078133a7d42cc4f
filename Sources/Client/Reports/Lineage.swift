import ClusterModel
package import ControlMessages

extension WireLineageReply {
    /// Fetches and merges pages of the data lineage graph, until the end or until it has `limit` dataset versions and
    /// jobs.
    package init(
        _ request: WireLineageRequest,
        limit: Int,
        fetch: (WireLineageRequest) async throws -> WireLineageReply
    ) async throws {
        self.init()
        var request = request
        var seen = Set<String>()
        repeat {
            request.pageSize = UInt32(min(limit - seen.count, 1000))
            let page = try await fetch(request)
            roots = page.roots
            cluster = page.cluster
            nextPageToken = page.nextPageToken
            if !page.warning.isEmpty { warning = page.warning }
            versions += page.versions.filter { seen.insert($0.id).inserted }
            jobs += page.jobs.filter { seen.insert($0.id).inserted }
            readerCounts.merge(page.readerCounts) { $1 }
            request.pageToken = page.nextPageToken
        } while !nextPageToken.isEmpty && seen.count < limit
    }

    /// The graph as W3C PROV-JSON: versions are entities, jobs are activities, and users are agents.
    package var provJSON: String {
        var document = ProvDocument(cluster: cluster)
        for version in versions { document.add(version) }
        for job in jobs { document.add(job) }
        return document.text
    }
}

private struct ProvDocument {
    /// The JSON of each record, by its kind and identifier.
    private var records: [String: [String: String]]

    init(cluster: String) {
        var prefixes = ["godwit": jsonString("urn:godwit:terms:")]
        for kind in ["dataset", "job", "user"] { prefixes[kind] = jsonString("urn:godwit:\(cluster):\(kind):") }
        records = ["prefix": prefixes]
    }

    var text: String { Self.object(records.mapValues(Self.object)) }

    mutating func add(_ version: WireDatasetVersion) {
        let id = "dataset:\(version.id)"
        let attributes: [String: String] = [
            "prov:label": version.id, "godwit:state": version.state, "godwit:manifest": version.manifest,
            "godwit:source": version.source, "godwit:message": version.message,
        ]
        add("entity", id, attributes)
        let job = version.job.isEmpty ? "" : "job:\(version.job)"
        let created = Self.time(version.createdUnixSeconds)
        add("wasGeneratedBy", nil, ["prov:entity": id, "prov:activity": job, "prov:time": created])
        add("wasAttributedTo", nil, ["prov:entity": id, "prov:agent": declare("agent", "user:\(version.creator)")])
        for input in version.inputs {
            let source = declare("entity", "dataset:\(input)")
            add("wasDerivedFrom", nil, ["prov:generatedEntity": id, "prov:usedEntity": source, "prov:activity": job])
        }
        guard version.invalidSinceUnixSeconds > 0 else { return }
        add("wasInvalidatedBy", nil, ["prov:entity": id, "prov:time": Self.time(version.invalidSinceUnixSeconds)])
    }

    mutating func add(_ job: WireLineageJob) {
        let id = "job:\(job.id)"
        var attributes: [String: String] = [
            "prov:label": job.name, "godwit:state": job.state, "godwit:node": job.node, "godwit:image": job.image,
        ]
        attributes["prov:startTime"] = Self.time(job.startedUnixSeconds)
        attributes["prov:endTime"] = Self.time(job.endedUnixSeconds)
        attributes["godwit:imageDigest"] = job.imageDigests.joined(separator: " ")
        // PROV attribute values are unordered, so each list is encoded as one string.
        attributes["godwit:command"] = jsonList(job.command)
        attributes["godwit:destinations"] = jsonList(job.destinations)
        add("activity", id, attributes)
        add("wasAssociatedWith", nil, ["prov:activity": id, "prov:agent": declare("agent", "user:\(job.user)")])
        for input in job.inputs {
            add("used", nil, ["prov:activity": id, "prov:entity": declare("entity", "dataset:\(input)")])
        }
    }

    /// Adds an element without attributes unless it is known, and returns its identifier.
    private mutating func declare(_ kind: String, _ id: String) -> String {
        if records[kind]?[id] == nil { add(kind, id, [:]) }
        return id
    }

    /// Adds a record without its empty attributes.
    ///
    /// A relation passes nil as `id`, and gets a generated identifier.
    private mutating func add(_ kind: String, _ id: String?, _ attributes: [String: String]) {
        let key = id ?? "_:\(kind)\(records[kind]?.count ?? 0)"
        records[kind, default: [:]][key] = Self.object(attributes.filter { !$1.isEmpty }.mapValues(jsonString))
    }

    private static func object(_ members: [String: String]) -> String {
        let pairs: [String] = members.sorted { $0.key < $1.key }.map { "\(jsonString($0)):\($1)" }
        return "{\(pairs.joined(separator: ","))}"
    }

    private static func time(_ seconds: Double) -> String { seconds > 0 ? Timestamp(seconds: seconds).secondsText : "" }
}

/// Encodes words as a JSON array, or returns an empty string if there are none.
package func jsonList(_ words: [String]) -> String {
    words.isEmpty ? "" : "[\(words.map(jsonString).joined(separator: ", "))]"
}
