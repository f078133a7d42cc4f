package import JobModel
import StateCore

/// Host names or ports that users may claim for the routes of their services.
package struct RouteClaim: Sendable, Codable, Equatable, CustomStringConvertible {
    /// The host names or ports that a claim covers.
    package enum Target: Sendable, Codable, Equatable {
        /// A host name, or `*.DOMAIN` for all names below a domain.
        case hosts(String)
        case ports(first: Int, last: Int)
    }

    package var target: Target
    /// The user who may use the target; nil for every user.
    package var user: UserID?

    /// Creates a claim without validating it; `AccessPolicy` validates it when it is added.
    package init(_ target: Target, user: UserID?) {
        self.target = target
        self.user = user
    }

    package var description: String {
        switch target {
        case .hosts(let pattern): "host \(pattern)"
        case .ports(let first, let last): first == last ? "port \(first)" : "ports \(first)-\(last)"
        }
    }

    func allows(_ route: ServiceRoute, to owner: UserID) -> Bool {
        guard user ?? owner == owner else { return false }
        switch (target, route) {
        case (.hosts(let pattern), .http(let host, _, _, _)):
            return pattern.hasPrefix("*.") ? host.hasSuffix(pattern.dropFirst()) : host == pattern
        case (.ports(let first, let last), .tcp(let port, _, _)): return first <= port && port <= last
        default: return false
        }
    }

    func check() throws(Refusal) {
        switch target {
        case .hosts(let pattern):
            guard ServiceRoute.isHost(String(pattern.trimmingPrefix("*."))) else {
                throw Refusal(.invalid, "Write a host name in lower case, or *. and a domain: *.example.org.")
            }
        case .ports(let first, let last):
            guard 1 <= first, first <= last, last <= 65_535 else {
                throw Refusal(.invalid, "Write a port from 1 to 65535, or a range such as 9000-9100.")
            }
        }
    }
}

extension AccessPolicy {
    /// Why a user who is not an administrator may not have these routes; nil when all are allowed.
    package func refusal(of routes: [ServiceRoute], for user: UserID) -> String? {
        let denied = routes.first { route in !routeClaims.contains { $0.allows(route, to: user) } }
        switch denied {
        case .http(let host, _, _, _):
            return "user \(user) may not claim the host name \(host); an administrator allows it with "
                + "`godwit access hosts add \(host) --user \(user)`"
        case .tcp(let port, _, _):
            return "user \(user) may not claim port \(port); an administrator allows it with "
                + "`godwit access ports add \(port) --user \(user)`"
        case nil: return nil
        }
    }
}
