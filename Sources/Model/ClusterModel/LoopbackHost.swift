/// Whether a host, with or without a port, is this machine's loopback under one of its usual names.
package func isLoopbackHost(_ host: some StringProtocol) -> Bool {
    ["127.0.0.1", "localhost", "[::1]"].contains { name in
        host == name || host.hasPrefix(name + ":") && UInt16(host.dropFirst(name.count + 1)) != nil
    }
}
