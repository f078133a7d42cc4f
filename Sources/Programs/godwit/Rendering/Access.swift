import Reports
import ControlMessages

extension Presentation {
    /// The cluster's security settings and access rules.
    func access(_ reply: WireAccessReply) -> [String] {
        var fields = FieldList()
        func add(_ title: String, names: [String], _ tone: Tone) {
            if !names.isEmpty { fields.add(title, names.joined(separator: ", "), tone) }
        }
        func add(_ title: String, lines: [String]) {
            fields.add(title, lines.first ?? "none")
            for line in lines.dropFirst() { fields.add("", line) }
        }
        func setting(_ name: String) -> String { SecuritySetting(argument: name)?.rawValue ?? name }
        add("enforced", names: reply.closedGates.map(setting), .good)
        add("relaxed", names: reply.openGates.map(setting), .warning)
        let paths = reply.paths.map {
            "\($0.path) (\($0.isWritable ? "writable" : "read-only"), for \($0.user.isEmpty ? "all users" : $0.user))"
        }
        add("paths", lines: paths)
        let accounts = reply.accounts.map { account in
            "\(account.user) is \(account.uid):\(account.gid)" + account.groups.map { ", group \($0)" }.joined()
        }
        add("Unix users", lines: accounts)
        let addresses = reply.addresses.map {
            "\($0.network):\($0.port) (from \($0.node.isEmpty ? "any node" : $0.node))"
        }
        if !addresses.isEmpty { add("addresses", lines: addresses) }
        let claims = reply.claims.map { claim in
            let ports = claim.firstPort == claim.lastPort ? "port " : "ports \(claim.firstPort)-"
            let what = claim.hosts.isEmpty ? "\(ports)\(claim.lastPort)" : claim.hosts
            return "\(what) (for \(claim.user.isEmpty ? "all users" : claim.user))"
        }
        if !claims.isEmpty { add("routes", lines: claims) }
        let images = reply.imageRules.map {
            $0.scope + ($0.key.isEmpty ? "" : " (signed)")
                + ($0.refuse.isEmpty ? "" : " (scanned, refused from \($0.refuse) upwards)")
        }
        if !images.isEmpty { add("images", lines: images) }
        fields.add("advisories", reply.advisories)
        let owners = reply.owners.map {
            "up to \($0.nodeLimit) for \($0.user.isEmpty ? "every user" : $0.user)"
                + ($0.account.isEmpty ? "" : " (also for jobs of account \($0.account))")
        }
        if !owners.isEmpty { add("owned nodes", lines: owners) }
        if reply.requestsPerSecond > 0 { fields.add("request rate", "\(reply.requestsPerSecond) per second and user") }
        fields.add("default image", reply.defaultImage)
        fields.add("node software", reply.runsOnNodes ? "available to jobs" : "")
        add("may vote", names: reply.allowedVoters.isEmpty ? ["any node"] : reply.allowedVoters, .plain)
        add("unconfined jobs", names: reply.unconfinedJobs, .plain)
        return fields.lines(self)
    }
}
