// Handles the settings of other systems' proxies and load balancers that are not converted.
extension Draft {
    /// Name suffixes of settings that do not restrict access, written without `-` and `_`.
    private static let harmlessSuffixes = """
        timeout timeoutserver timeoutclient timeoutconnect timeouttunnel bodysize buffersize buffering rewritetarget \
        pathrewrite useregex approot sslredirect redirecttohttps hsts backendprotocol proxyprotocol httpversion \
        affinity sticky sticky.cookie sessioncookiename loadbalance enablecors corsalloworigin corsallowmethods \
        corsallowheaders corsallowcredentials websocketservices priority weight strip .tls certresolver server.port \
        passhostheader routers.service
        """.fields

    /// Whether a setting may restrict access.
    ///
    /// An unknown setting is assumed to restrict access.
    private static func mayRestrictAccess(_ name: String, value: String) -> Bool {
        let normalizedName = name.lowercased().filter { !"-_".contains($0) }
        if normalizedName.hasSuffix("entrypoints") {
            return !Set(value.parts(between: ",").flatMap(\.fields)).isSubset(of: ["web", "websecure", "http", "https"])
        }
        if normalizedName.hasSuffix("routers.rule") {
            return ["ClientIP", "Header", "Query", "Method", "!"].contains { value.contains($0) }
        }
        return normalizedName.contains("auth") || !harmlessSuffixes.contains(where: normalizedName.hasSuffix)
    }

    /// Whether a value, such as the class of a proxy, names a network that is not public.
    static func namesPrivateNetwork(_ value: String?) -> Bool {
        ["internal", "private"].contains { value?.lowercased().contains($0) == true }
    }

    /// Remarks on a setting of a proxy; `appliesToService` says whether it applies to the service that is being read.
    func omit(proxySetting field: Field, named name: String, value: String? = nil, appliesToService: Bool = true) {
        if Self.mayRestrictAccess(name, value: value ?? field.node.scalar ?? "") {
            return omit(accessRule: field, appliesToService: appliesToService)
        }
        field.remark(.ports, "this proxy setting has no effect")
    }

    /// Drops all routes of a service whose access is restricted, because a route would open it to everybody.
    func omit(accessRule field: Field, appliesToService: Bool = true) {
        if appliesToService { hasAccessRule = true }
        field.remark(
            .access,
            "this may restrict access and is not converted, so the service gets no route; convert the file and add a "
                + "route with `login` or `allow`, or delete this to open the service to everybody"
        )
    }
}
