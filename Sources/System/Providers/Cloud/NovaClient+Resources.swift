internal import HTTPClient
internal import ClusterModel

/// A resource of Neutron or Glance, with the fields that Godwit reads of any kind.
struct OpenStackItem: Decodable {
    struct FixedAddress: Decodable {
        enum CodingKeys: String, CodingKey {
            case address = "ip_address"
            case subnet = "subnet_id"
        }

        let address: String
        let subnet: String
    }

    struct Route: Decodable {
        let destination: String
        let nexthop: String
    }

    struct Gateway: Decodable {
        enum CodingKeys: String, CodingKey { case network = "network_id" }

        let network: String
    }

    private enum CodingKeys: String, CodingKey {
        case id, name, description, status, cidr, routes, direction
        case network = "network_id"
        case port = "port_id"
        case deviceOwner = "device_owner"
        case fixedAddresses = "fixed_ips"
        case floatingAddress = "floating_ip_address"
        case groups = "security_groups"
        case gateway = "external_gateway_info"
        case transport = "protocol"
        case firstPort = "port_range_min"
        case lastPort = "port_range_max"
        case source = "remote_ip_prefix"
    }

    let id: String
    let name: String?
    let description: String?
    let status: String?
    let cidr: String?
    let routes: [Route]?
    let direction: String?
    let network: String?
    let port: String?
    let deviceOwner: String?
    let fixedAddresses: [FixedAddress]?
    let floatingAddress: String?
    let groups: [String]?
    let gateway: Gateway?
    let transport: String?
    let firstPort: Int?
    let lastPort: Int?
    let source: String?
}

// Finding and marking the resources of Neutron and Glance. Their mark is `godwit:OWNER:NAME`. Neutron keeps it as the
// description, because it takes no tags at creation. Glance keeps it as the name, because an image's properties would
// be inherited by the snapshots that somebody takes of its servers.
extension NovaClient {
    private struct ItemPage: Decodable {
        private struct Link: Decodable { let rel: String }
        private struct Key: CodingKey {
            let stringValue: String
            var intValue: Int? { nil }

            init(stringValue: String) { self.stringValue = stringValue }
            init?(intValue: Int) { nil }
        }

        var items: [OpenStackItem] = []
        var hasNext = false

        init(from decoder: any Decoder) throws {
            let values = try decoder.container(keyedBy: Key.self)
            for key in values.allKeys where !["first", "schema"].contains(key.stringValue) {
                if key.stringValue == "next" {
                    hasNext = true
                } else if key.stringValue.hasSuffix("_links") {
                    hasNext = try values.decode([Link].self, forKey: key).contains { $0.rel == "next" }
                } else {
                    items = try values.decode([OpenStackItem].self, forKey: key)
                }
            }
        }
    }

    static func mark(_ owner: String, _ name: String) -> String { "godwit:\(owner):\(name)" }

    /// The collection that has a kind of resource; nil if Godwit makes none of it.
    static func collection(of kind: CloudResource.Kind) -> String? {
        switch kind {
        case .address: "floatingips"
        case .image: "images"
        case .disk: nil
        case .router: "routers"
        case .subnet: "subnets"
        case .firewall: "security-groups"
        case .network: "networks"
        }
    }

    /// Reads all pages of a collection.
    func items(_ collection: String, where query: String) async throws(ProviderError) -> [OpenStackItem] {
        var found: [OpenStackItem] = []
        for _ in 0..<500 {
            let marker = found.last.map { "&marker=\(percentEncoded($0.id))" } ?? ""
            let page = try await call("GET", "/\(collection)?\(query)\(marker)", of: Service(collection))
                .value(ItemPage.self)
            found += page.items
            guard page.hasNext, !page.items.isEmpty else { return found }
        }
        throw ProviderError(.uncertain, "OpenStack: the list of \(collection) does not end")
    }

    /// An owner's resources of one kind with their names, sorted by their IDs.
    func items(
        _ kind: CloudResource.Kind,
        of owner: String,
        named name: String? = nil
    ) async throws(ProviderError) -> [(name: String, item: OpenStackItem)] {
        guard let collection = Self.collection(of: kind) else { return [] }
        // Other projects can share networks and images with this one, and mark them as they like.
        let query = "\(kind == .image ? "owner" : "project_id")=\(percentEncoded(try await project()))"
        let prefix = Self.mark(owner, "")
        return try await items(collection, where: query).sorted { $0.id < $1.id }.compactMap { item in
            guard let mark = kind == .image ? item.name : item.description, mark.hasPrefix(prefix) else { return nil }
            let found = String(mark.dropFirst(prefix.count))
            return name == nil || name == found ? (found, item) : nil
        }
    }

    /// Creates a resource of Neutron from JSON-encoded fields.
    func create(_ collection: String, _ fields: [String: String]) async throws(ProviderError) -> OpenStackItem {
        let reply = try await call("POST", "/\(collection)", of: .network, body: Self.body(collection, fields))
        guard let item = try reply.value([String: OpenStackItem].self).values.first else {
            throw ProviderError(.uncertain, "\(reply.subject): the response is empty")
        }
        return item
    }

    /// Sets JSON-encoded fields of a resource of Neutron.
    func update(_ collection: String, _ id: String, _ fields: [String: String]) async throws(ProviderError) {
        try await put("/\(collection)/\(percentEncoded(id))", Self.body(collection, fields))
    }

    func put(_ path: String, _ body: String) async throws(ProviderError) {
        let reply = try await call("PUT", path, of: .network, body: body)
        guard reply.response.isSuccess else {
            throw reply.response.status == 409 ? reply.error.asUncertain : reply.error
        }
    }

    func delete(_ collection: String, _ id: String) async throws(ProviderError) {
        let reply = try await call("DELETE", "/\(collection)/\(percentEncoded(id))", of: Service(collection))
        guard !reply.response.isSuccess, reply.response.status != 404 else { return }
        throw reply.response.status == 409 ? reply.error.asUncertain : reply.error
    }

    /// A JSON object of JSON-encoded fields.
    static func object(_ fields: [String: String]) -> String {
        "{\(fields.map { "\(jsonString($0.key)):\($0.value)" }.sorted().joined(separator: ","))}"
    }

    /// A JSON array of JSON-encoded values.
    static func array(_ values: [String]) -> String { "[\(values.joined(separator: ","))]" }

    private static func body(_ collection: String, _ fields: [String: String]) -> String {
        object([String(collection.dropLast()).replacing("-", with: "_"): object(fields)])
    }
}

extension NovaClient.Service {
    fileprivate init(_ collection: String) { self = collection == "images" ? .image : .network }
}
