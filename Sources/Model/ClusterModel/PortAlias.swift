/// A port of a service's stable address that leads to another port of its instances.
package struct PortAlias: Sendable, Codable, Hashable {
    /// The port to which clients connect.
    package var port: Int
    /// The port on which the instances listen.
    package var target: Int

    package init(port: Int, target: Int) {
        self.port = port
        self.target = target
    }
}
