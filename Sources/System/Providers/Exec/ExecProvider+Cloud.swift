internal import HTTPClient
internal import ClusterModel
internal import LinuxSystem

// The actions of the program `cloud`.
extension ExecProvider: CloudProvider {
    package func createNetwork(
        _ network: CloudNetwork,
        options: [String: String]
    ) async throws(ProviderError) -> [String: String] {
        var call = ExecCall("network", owner: network.owner)
        call.add(network)
        try call.add(options: options)
        var found: [String: String] = [:]
        for line in try await lines(of: call) {
            let parts = line.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            guard parts.count == 2, !parts[0].isEmpty else { throw Self.unreadable(line, of: call, "KEY=VALUE") }
            found[String(parts[0])] = String(parts[1])
        }
        return found
    }

    package func publish(_ machine: MachineIdentity, in network: CloudNetwork) async throws(ProviderError) {
        var call = try ExecCall("publish", machine)
        call.add(network)
        _ = try await lines(of: call)
    }

    package func addresses(of machine: MachineIdentity) async throws(ProviderError) -> MachineAddresses? {
        let call = try ExecCall("addresses", machine)
        let text = try await lines(of: call).joined(separator: " ")
        let fields = text.split(whereSeparator: \.isWhitespace)
        let addresses = fields.compactMap { IPv4Address($0) }
        guard addresses.count == fields.count, fields.count <= 2 else {
            throw Self.unreadable(text, of: call, "PRIVATE [PUBLIC], as IPv4 addresses")
        }
        return addresses.first.map { MachineAddresses(internal: $0, external: addresses.dropFirst().first) }
    }

    package func route(
        _ destination: String,
        through machine: MachineIdentity,
        in network: CloudNetwork
    ) async throws(ProviderError) {
        var call = try ExecCall("route", machine)
        call.add(network)
        call.variables["DESTINATION"] = destination
        _ = try await lines(of: call)
    }

    package func createImage(_ name: String, from machine: MachineIdentity) async throws(ProviderError) {
        var call = try ExecCall("image", machine)
        call.variables["IMAGE"] = name
        _ = try await lines(of: call)
    }

    package func resources(of owner: String) async throws(ProviderError) -> [CloudResource] {
        let call = ExecCall("resources", owner: owner)
        var found: [CloudResource] = []
        for line in try await lines(of: call) {
            let fields = line.split(whereSeparator: \.isWhitespace).map(String.init)
            guard fields.count == 3 || fields.count == 4 && fields[3] == "pending",
                let kind = CloudResource.Kind(rawValue: fields[0]), fields[2].utf8.count <= 1024
            else { throw Self.unreadable(line, of: call, "KIND NAME ID [pending]") }
            found.append(CloudResource(kind: kind, name: fields[1], id: fields[2], isReady: fields.count == 3))
        }
        return found
    }

    package func remove(_ resource: CloudResource, of owner: String) async throws(ProviderError) {
        var call = ExecCall("remove", owner: owner)
        call.variables["KIND"] = resource.kind.rawValue
        call.variables["ID"] = resource.id
        _ = try await lines(of: call)
    }

    /// Runs the program, and returns the lines of its output that are not blank.
    private func lines(of call: ExecCall) async throws(ProviderError) -> [String] {
        guard let cloudProgram else {
            throw ProviderError(.refused, "there is no program `cloud` that makes networks and images; name one")
        }
        let result = try await run(cloudProgram, call)
        let lines = result.outputText.split(whereSeparator: \.isNewline).map { trimmed($0) }.filter { !$0.isEmpty }
        guard !result.isTruncated, !lines.contains(where: { $0.unicodeScalars.contains { $0.isControl && $0 != "\t" } })
        else { throw ProviderError(.uncertain, "\(cloudProgram) printed control characters, or more than 1 MiB") }
        return lines
    }

    private static func unreadable(_ line: String, of call: ExecCall, _ form: String) -> ProviderError {
        ProviderError(.uncertain, "the program `cloud` (\(call.action)) printed '\(printable(line))'; print \(form)")
    }
}
