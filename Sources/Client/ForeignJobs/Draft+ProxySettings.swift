// Settings of other systems' proxies and load balancers, none of which a route has.
extension Draft {
    /// Parts of the names under which proxies have logins, address lists, or code that may contain either.
    private static let accessWords = """
        auth login oidc jwt saml apikey allow whitelist blacklist deny block sourcerange cidr acl internal private \
        middleware snippet plugin filter policies security firewall waf clientca mtls tls.options backendconfig
        """.fields
    /// Parts of names that have one of those words for another reason.
    private static let otherWords = "allowhttp author. oracle".fields

    /// Whether the name of a setting suggests that it keeps some clients out.
    static func restrictsAccess(_ name: String) -> Bool {
        let plain = (name.lowercased() + ".").filter { !"-_".contains($0) }
        if plain.contains("cors") { return false }
        let rest = otherWords.reduce(plain) { $0.replacing($1, with: " ") }
        return accessWords.contains { rest.contains($0) }
    }

    /// Whether a value, such as the class of a proxy, names a network that is not public.
    static func namesPrivateNetwork(_ value: String?) -> Bool {
        ["internal", "private"].contains { value?.lowercased().contains($0) == true }
    }

    /// Remarks on a setting of a proxy; `isOwn` says whether it applies to the service that is being read.
    func leaveOut(proxySetting field: Field, named name: String, isOwn: Bool = true) {
        if Self.restrictsAccess(name) { return leaveOut(accessRule: field, isOwn: isOwn) }
        field.remark(.ports, "this setting of a proxy has no effect, and routes are open to everybody")
    }

    /// Takes all routes from a service that the file does not open to everybody.
    func leaveOut(accessRule field: Field, isOwn: Bool = true) {
        if isOwn { hasAccessRule = true }
        field.remark(
            .access,
            "a route cannot restrict access, so the service gets none; use 'godwit forward', or delete this to "
                + "open the service to everybody"
        )
    }
}
