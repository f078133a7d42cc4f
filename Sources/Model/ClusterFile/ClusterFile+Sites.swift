package import ClusterModel

extension ClusterFile {
    /// Machines that reach each other directly: existing ones, or those in one private network of a cloud.
    package struct Site: Sendable, Equatable {
        package var name: SiteID
        /// Nil if the site has existing machines.
        package var cloud: Cloud?
        package var nodes: [Node] = []
        package var classes: [MachineClass] = []
    }

    /// The cloud in which a site's network and machines are made.
    package struct Cloud: Sendable, Equatable {
        /// The content of a provider's file, which the provider checks.
        package var provider: DocumentNode
        /// The private IPv4 network as `ADDRESS/LENGTH`, by default a different one for each site.
        package var network: String
        /// The networks from which ssh and the agents can be reached.
        package var allowed: [String] = ["0.0.0.0/0"]
        /// The provider's options for all machines of the site.
        package var options: [String: String] = [:]
        /// Whether the classes boot from an image that has the package installed.
        package var makesGoldenImage = true
    }

    /// A permanent node.
    package struct Node: Sendable, Equatable {
        package var name: NodeID
        package var site: SiteID
        package var role = NodeRole.worker
        /// How an existing machine is reached; nil in a cloud.
        package var ssh: SSHDestination?
        /// The machine's public host key as `TYPE BASE64`, in place of those that ssh knows.
        package var hostKey: String?
        /// The `HOST[:PORT]` at which users and other sites reach the agent, if not at the host of `ssh`.
        package var address: String?
        /// The labels to set; the node keeps any others.
        package var labels: [String: String] = [:]
        /// Values for the agent's configuration by `section.key`, including those for all nodes.
        package var settings: [String: String] = [:]
        /// The provider's options, including those of the site.
        package var options: [String: String] = [:]
        /// The price for an hour.
        package var price: Double?

        /// The port on which the agent listens.
        package var port: Int { settings["listen.port"].flatMap { Int($0) } ?? 7420 }
    }

    /// A class of machines that the cluster starts and stops by itself.
    package struct MachineClass: Sendable, Equatable {
        /// A DNS label, after which its machines are named.
        package var name: String
        package var site: SiteID
        package var role = NodeRole.worker
        /// The provider's options, including those of the site.
        package var options: [String: String] = [:]
        /// All labels of its machines.
        package var labels: [String: String] = [:]
        /// The number of machines that always run.
        package var minimum = 0
        /// The number of machines that run without jobs, for the minimum or as spare capacity.
        package var idleCount = 0
        /// The most machines at once, which is at least the minimum.
        package var maximum = 0
        /// The price of one machine for an hour.
        package var price: Double?
        /// The most that the class may cost in a day.
        package var dayBudget: Double?
        /// The most that it may cost in a month.
        package var monthBudget: Double?
        /// The options of `godwit scale set` for all keys but `name`, `role`, `options` and `labels`.
        package var arguments: [String] = []
    }
}

/// A machine as `ssh` reaches it; no part begins with `-` or has a character that a shell interprets.
package struct SSHDestination: Sendable, Hashable, CustomStringConvertible {
    /// Nil leaves the user to the defaults.
    package var user: String?
    /// A name, an alias from ssh's configuration, or an address without brackets.
    package var host: String
    /// Nil leaves the port to the defaults.
    package var port: Int?

    package init(user: String? = nil, host: String, port: Int? = nil) {
        self.user = user
        self.host = host
        self.port = port
    }

    /// Reads `[USER@]HOST[:PORT]`, with an IPv6 address in brackets.
    package init?(_ text: String) {
        // Bounded: the text has at most 300 bytes.
        let pattern = /(?:(\w[\w.-]*)@)?(?:(\w[\w.-]*)|\[([0-9A-Fa-f:.]+)\])(?::([0-9]{1,5}))?/
        guard text.utf8.count <= 300, text.allSatisfy(\.isASCII), let match = text.wholeMatch(of: pattern),
            let host = match.2 ?? match.3
        else { return nil }
        self.init(user: match.1.map(String.init), host: String(host), port: match.4.flatMap { Int($0) })
        guard (1...65_535).contains(port ?? 22) else { return nil }
    }

    /// The host as it is written before a port.
    package var bracketedHost: String { host.contains(":") ? "[\(host)]" : host }

    package var description: String {
        (user.map { "\($0)@" } ?? "") + bracketedHost + (port.map { ":\($0)" } ?? "")
    }
}
