import ClusterModel
import ControlMessages
import Reports

// Tokens, users and login providers.
extension Presentation {
    func tokens(_ tokens: [WireToken]) -> [String] {
        table(
            ["ID", "KIND", "NAME", "USER", "ROLE", "CREATED", "EXPIRES"],
            tokens.map {
                [
                    $0.id, $0.kind, $0.name, $0.user, $0.role, absoluteTime($0.createdUnixSeconds),
                    timeText($0.expiresUnixSeconds),
                ]
            }
        )
    }

    func users(_ users: [WireUser]) -> [String] {
        guard !users.isEmpty else { return ["no users; 'godwit user invite NAME' invites one"] }
        return table(
            ["NAME", "STATE", "ROLE", "ACCOUNTS", "EMAIL", "TOKENS", "LAST LOGIN"],
            users.map { user in
                let login = user.issuer.isEmpty ? "" : timeText(user.confirmedUnixSeconds)
                return [
                    user.name, user.state, user.role, abbreviatedList(user.accounts), user.email, "\(user.tokenCount)",
                    login,
                ]
            }
        )
    }

    func user(_ reply: WireUserReply) -> [String] {
        let user = reply.user
        func time(_ seconds: Double) -> String { seconds > 0 ? timeText(seconds) : "" }
        return fieldLines([
            "User": user.name, "State": user.state, "Role": user.role, "Provider": user.provider, "Issuer": user.issuer,
            "Subject": user.subject, "Email": user.email, "Groups": user.groups.joined(separator: ", "),
            "Accounts": user.accounts.joined(separator: ", "), "Unix user": user.unixUser,
            "First login": time(user.createdUnixSeconds), "Last login": time(user.confirmedUnixSeconds),
            "Membership ends": time(user.lapsesUnixSeconds), "Set-up job": user.setup,
        ]) + (reply.tokens.isEmpty ? [] : [""] + tokens(reply.tokens)) + ownedResourceLines(reply)
    }

    func ownedResourceLines(_ reply: WireUserReply) -> [String] {
        guard !reply.possessions.isEmpty else { return [] }
        let rows = reply.possessions.map { [$0.kind, $0.name, $0.detail] }
        let rest = "\(reply.omittedJobs) more jobs; 'godwit job list --user \(printable(reply.user.name))' lists all"
        return [""] + table(["KIND", "NAME", "DETAILS"], rows) + (reply.omittedJobs > 0 ? [rest] : [])
    }

    func providers(_ reply: WireAccessLoginReply) -> [String] {
        guard !reply.providers.isEmpty else { return ["no login provider; 'godwit access login set' adds one"] }
        let agents = reply.addresses.isEmpty ? "HOST:PORT" : reply.addresses.joined(separator: ",")
        return reply.providers.flatMap { provider($0) + [""] } + [
            "The first time, people log in with:",
            "godwit login --cluster \(reply.cluster) --agent \(agents) --ca-fingerprint \(reply.caFingerprint)",
        ]
    }

    private func provider(_ provider: WireLoginProvider) -> [String] {
        let client = provider.client
        let source = provider.uidClaim.isEmpty ? "" : ", from the claim \(provider.uidClaim)"
        let host = client.redirectsToLocalhost ? "localhost" : "127.0.0.1"
        let lines = fieldLines([
            "Provider": client.name, "Issuer": client.issuer, "Client ID": client.clientID,
            "Client secret": client.usesRelay
                ? "secret '\(provider.clientSecret)' of \(provider.clientSecretOwner)" : "",
            "Scopes": (["openid"] + client.scopes).joined(separator: " "),
            "Redirect": "http://\(host)\(client.redirectPort == 0 ? "" : ":\(client.redirectPort)")/callback",
            "Device flow": client.allowsDeviceFlow ? "allowed" : "off",
            "Groups": "claim \(provider.groupsClaim) of \(client.usesUserinfo ? "userinfo" : "the ID token")",
            "Names": "claim \(provider.nameClaim), then -\(client.name)",
            "Login lasts": durationText(provider.loginSeconds),
            "Membership lasts": durationText(provider.membershipSeconds),
            "Unix users": provider.lastUid == 0 ? "" : "\(provider.firstUid)-\(provider.lastUid)\(source)",
            "Set-up job": provider.setupJob.isEmpty ? "" : "yes",
        ])
        guard !provider.mappings.isEmpty else {
            return lines + ["Nobody can log in until a group has a role: godwit access login map \(client.name) GROUP"]
        }
        let rows = provider.mappings.map { mapping in
            let quota: [String?] = [
                mapping.hasVcpus ? "\(vcpus(mapping.vcpus)) vCPUs" : nil,
                mapping.hasMemoryBytes ? bytes(UInt64(clamping: mapping.memoryBytes)) : nil,
                mapping.hasGpus ? count(mapping.gpus, "GPU") : nil, mapping.hasJobs ? count(mapping.jobs, "job") : nil,
            ]
            return [
                mapping.group, mapping.role, mapping.account, quota.compactMap(\.self).joined(separator: ", "),
                mapping.hasUnixGroup ? "\(mapping.unixGroup)" : "",
            ]
        }
        return lines + [""] + table(["GROUP", "ROLE", "ACCOUNT", "OWN QUOTA", "UNIX GROUP"], rows)
    }

    func table(_ titles: [String], _ rows: [[String]]) -> [String] {
        var table = Table(columns: titles.map { .init(title: $0) })
        table.rows = rows.map { $0.enumerated().map { .init($1.isEmpty ? unknown : $1, $0 == 0 ? .strong : .plain) } }
        return table.lines(self)
    }

    func fieldLines(_ pairs: KeyValuePairs<String, String>) -> [String] {
        var facts = FieldList()
        for (name, value) in pairs { facts.add(name, value) }
        return facts.lines(self)
    }
}
