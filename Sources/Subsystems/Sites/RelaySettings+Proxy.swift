package import AgentConfiguration
package import NIO

extension RelaySettings {
    /// Makes one TCP connection for a machine whose agent does not run yet.
    ///
    /// It tries the proxy first if there is one, and then a direct connection.
    package func connect(to address: PeerAddress, on eventLoop: any EventLoop) async throws -> any Channel {
        let dialler = Dialler(settings: self, eventLoop: eventLoop)
        do { return try await dialler.connect(to: address, throughProxy: true) } catch {
            guard proxy != nil, let channel = try? await dialler.connect(to: address, throughProxy: false) else {
                throw error
            }
            return channel
        }
    }
}
