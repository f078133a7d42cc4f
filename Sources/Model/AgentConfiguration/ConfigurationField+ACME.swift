import ClusterModel

extension ConfigurationField {
    static let acme: [ConfigurationField] = [
        .optional(
            .acme,
            "server",
            \.acme.server,
            unit: "an https URL",
            example: "https://acme.example.org/directory",
            "The directory of the CA. By setting it you accept the CA's terms of service."
        ) { ACMESettings.isServer($0) ? $0 : nil },
        .optional(
            .acme,
            "email",
            \.acme.email,
            unit: "a mail address",
            example: "admin@example.org",
            "The contact of the cluster's account at the CA."
        ) { NotifyRules.isAddress($0) ? $0 : nil },
        .optional(
            .acme,
            "dns",
            \.acme.dnsProvider,
            unit: "a name from `lego dnshelp`",
            example: "rfc2136",
            "The provider for DNS challenges; without one, the ingress nodes answer HTTP challenges."
        ) { isDNSLabel($0) ? $0 : nil },
        .optional(
            .acme,
            "accountKey",
            \.acme.accountKeyFile,
            unit: "an absolute path",
            example: "/etc/godwit/acme.key",
            "The key of an existing account, for a CA that requires external account binding."
        ) { $0.hasPrefix("/") && !$0.utf8.contains(0) ? $0 : nil },
        .texts(
            .acme,
            "options",
            \.acme.options,
            like: "--key-type=rsa2048",
            "Further options for lego. Other users of the machine can see them, so give no secrets."
        ) { $0.hasPrefix("--") ? $0 : nil },
        .integer(
            .acme,
            "newHostsPerWeek",
            \.acme.newHostsPerWeek,
            1...1000,
            "number",
            "For how many new host names one user may get certificates within seven days."
        ),
    ]
}

extension ACMESettings {
    var problems: [DocumentProblem] {
        guard server != nil, email == nil else { return [] }
        let message = "`acme.server` needs a contact; write for example admin@example.org"
        return [DocumentProblem(position: SourcePosition(line: 1, column: 1), path: "acme.email", message: message)]
    }
}
