import JobModel

// The key `network`, which gives a container its own IP address.
extension JobSpecificationParser {
    mutating func network(_ node: DocumentNode) -> JobSpecification.Network? {
        guard let mapping = reader.mapping(node, path: "network") else { return nil }
        var result = JobSpecification.Network()
        guard let node = mapping["address"] else {
            reader.report(
                mapping.position,
                "network.address",
                "the address is missing; write address: automatic, or one such as 10.42.0.7, or leave network out to use the node's"
            )
            return result
        }
        let expected = "automatic, or an IPv4 address such as 10.42.0.7 or 10.42.0.7/16"
        guard let text = reader.text(node, path: "network.address", expected: expected), text != "automatic" else {
            return result
        }
        let prefix = IPv4Prefix(text)
        guard let address = prefix?.address ?? IPv4Address(text) else {
            reader.report(node.position, "network.address", "'\(text)' is not an address; write \(expected)")
            return result
        }
        guard address.isUnicastHost, prefix.map({ $0.isAssignable(address) && $0.length >= 8 }) ?? true else {
            let what =
                address.isUnicastHost ? "the address of a whole network, or of its broadcast" : "not for containers"
            reader.report(
                node.position,
                "network.address",
                "'\(text)' is \(what); choose a host address in a node's network.subnet"
            )
            return result
        }
        result.address = address
        result.prefixLength = prefix?.length
        return result
    }
}
