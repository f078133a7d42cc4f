internal import HTTPClient
internal import ClusterModel

/// A server as Nova describes it.
struct NovaServer: Decodable {
    /// The prefix of the tag that holds the cluster ID.
    ///
    /// The machine's name may exceed a tag's 60 characters, so it is stored in the metadata, which survives a rename.
    static let clusterTag = "godwit:"
    static let tokenTag = "godwit-token:"
    static let nameKey = "godwit:name"

    struct Fault: Decodable { let message: String? }

    private enum CodingKeys: String, CodingKey {
        case id, name, status, created, tags, metadata, fault
        case task = "OS-EXT-STS:task_state"
    }

    let id: String
    let name: String?
    let status: String
    /// The creation time as ISO 8601 in UTC, so that it sorts as a string.
    let created: String?
    let tags: [String]?
    let metadata: [String: String]?
    let fault: Fault?
    /// Nova's operation in progress, such as `powering-off`; `status` changes only when that operation is done.
    let task: String?

    var identity: MachineIdentity? {
        func tag(_ prefix: String) -> String? {
            tags?.first { $0.hasPrefix(prefix) }.map { String($0.dropFirst(prefix.count)) }
        }
        guard let clusterID = tag(Self.clusterTag), let token = tag(Self.tokenTag),
            let name = metadata?[Self.nameKey] ?? name
        else { return nil }
        return MachineIdentity(clusterID: clusterID, name: name, token: token)
    }

    var isGone: Bool { status == "DELETED" || status == "SOFT_DELETED" }
    var isTerminating: Bool { task == "deleting" || task == "soft-deleting" }

    /// The action that resumes the server; nil unless the server is stopped, suspended, paused or shelved.
    var resumeAction: String? {
        [
            "SHUTOFF": "os-start", "SUSPENDED": "resume", "PAUSED": "unpause", "SHELVED": "unshelve",
            "SHELVED_OFFLOADED": "unshelve",
        ][status]
    }

    var condition: ProviderMachine.Condition {
        if isTerminating { return .stopping }
        if status == "ERROR" { return .failed(printable(fault?.message ?? "Nova gives no reason")) }
        switch task ?? "" {
        case "powering-on", "resuming", "unpausing", "unshelving", "spawning": return .running
        case "powering-off", "suspending", "pausing", "shelving": return .stopping
        default: return resumeAction == nil ? .running : .suspended
        }
    }
}

/// The request for a new server.
struct CreateServerRequest {
    /// The flavor's ID or name.
    let flavor: String
    let secrets: [String]
    /// The request's fields, with JSON-encoded values.
    private var fields: [String: String] = [:]

    init(_ machine: MachineIdentity, _ launch: LaunchParameters) throws(ProviderError) {
        func objects(_ key: String, _ values: [String]) -> String {
            "[\(values.map { #"{"\#(key)":\#(jsonString($0))}"# }.joined(separator: ","))]"
        }
        let options = try ClassOptions(launch, known: OpenStackProvider.options)
        fields["imageRef"] = jsonString(try options.required("image", example: "an id from `openstack image list`"))
        flavor = try options.required("flavor", example: "a name or an id from `openstack flavor list`")
        let networks = options.list("network")
        let groups = options.list("securityGroups")
        fields["networks"] = networks.isEmpty || networks == ["auto"] ? #""auto""# : objects("uuid", networks)
        fields["security_groups"] = groups.isEmpty ? nil : objects("name", groups)
        fields["key_name"] = options["keyName"].map(jsonString)
        fields["availability_zone"] = options["availabilityZone"].map(jsonString)
        fields["name"] = jsonString(machine.name)
        fields["metadata"] = "{\(jsonString(NovaServer.nameKey)):\(jsonString(machine.name))}"
        let tags = [NovaServer.clusterTag + machine.clusterID, NovaServer.tokenTag + machine.token]
        fields["tags"] = "[\(tags.map(jsonString).joined(separator: ","))]"
        // Nova accepts at most 65,535 bytes of Base64, which encode 49,149 bytes.
        let data = try options.userData(name: machine.name, limitBytes: 49_149)
        fields["user_data"] = jsonString(data.encoded)
        secrets = data.secrets
    }

    func body(flavorID: String) -> String {
        let members = fields.map { #""\#($0.key)":\#($0.value)"# }.sorted().joined(separator: ",")
        return #"{"server":{"flavorRef":\#(jsonString(flavorID)),\#(members)}}"#
    }
}
