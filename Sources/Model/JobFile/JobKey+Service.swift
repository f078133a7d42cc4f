import JobModel

extension JobKey {
    static let service: [JobKey] = identity + checks + routes + updates

    private static let identity: [JobKey] = [
        JobKey("service", "1 to 63 of `a-z`, `0-9` and `-`", default: "none: the file is a job")
            .help(
                "the service's name, instead of `name`; inside the cluster `NAME.godwit` reaches its ready instances. "
                    + "With `function`, it names your service that each file is posted to"
            )
            .custom(
                read: { $0.service($1) },
                write: { $0.service == nil ? $0.function?.service.map(DocumentNode.text) : .text($0.name) }
            ),
        JobKey("port", "1 to 65535", default: "none")
            .help("the port that the program listens on, on all addresses; it is passed in `PORT`")
            .optionalSetting(\.port, .integer(Parser.portRange)),
        JobKey("aliases", "at most 16 names of `a-z`, `0-9`, `-` and `_`", default: "none")
            .help("further short names of the service in DNS; the name of a job or service takes precedence")
            .setting(\.aliases, .aliases),
        JobKey("portAliases", "a list of at most 16, with the keys below", default: "none")
            .help("ports of the stable address that lead to other ports of the instances, for TCP and UDP")
            .setting(\.portAliases, .portAliases),
        JobKey("portAliases[].port", "1 to 65535").help("the port that clients connect to"),
        JobKey("portAliases[].to", "1 to 65535").help("the port that the program listens on"),
        JobKey("instances", "0 to 1000, `everyNode`, or the keys below", default: "1")
            .help("how many instances run; `everyNode` runs one on each node that meets the constraints")
            .setting(\.instances, ValueFormat(read: { $0.instances($1, $2) }, write: { $0.document })),
        JobKey("instances.min", "0 to 1000", default: "1")
            .help("the minimum; with 0 an idle service sleeps, and a connection, a request or a call wakes it"),
        JobKey("instances.max", "1 to 1000", default: "`min`, at least 1").help("the maximum"),
        JobKey("restart", "`always` or `onFailure`", default: "`always`")
            .help("with `onFailure`, an instance that exits with code 0 does not run again until the next version")
            .setting(
                \.restartsOnlyOnFailure,
                ValueFormat<Bool>(read: { $0.restartsOnlyOnFailure($1, $2) }, write: { _ in .plain("onFailure") })
            ),
        JobKey("sleep.after", "duration, `1s` to `365d`", default: "`5m`")
            .help("with a minimum of 0, the idle time after which the last instance is checkpointed and stopped")
            .setting(\.sleep.after, .duration(.seconds(1) ... .seconds(365 * 86400))),
        JobKey("sleep.clones", "`true` or `false`", default: "`false`")
            .help("starts further instances from that checkpoint; clones share their random state")
            .setting(\.sleep.clones, .flag),
    ]

    private static let checks: [JobKey] =
        check(
            "health",
            \.readiness,
            default: "the port accepts connections, and the image's `HEALTHCHECK` passes",
            "an instance that fails it gets no traffic"
        )
        + check("liveness", \.liveness, default: "none", "an instance that fails it is restarted")

    private static func check(
        _ name: String,
        _ field: any WritableKeyPath<ServiceSettings, HealthCheck?> & Sendable,
        default defaultText: String,
        _ helpText: String
    ) -> [JobKey] {
        [
            JobKey(name, "one of `http`, `tcp` and `command`, and the other keys below", default: defaultText)
                .help("the \(name == "health" ? "readiness" : name) check: \(helpText)")
                .optionalSetting(field, ValueFormat(read: { $0.healthCheck($1, $2) }, write: { $0.document })),
            JobKey("\(name).http", "a path: `/healthz`").help("passes if a GET returns a status from 200 to 399"),
            JobKey("\(name).headers", "at most 16 names with values", default: "`Host` is the first route's host").help(
                "headers of that GET; they are not secret"
            ),
            JobKey("\(name).tcp", "`true`").help("passes if the port accepts a connection"),
            JobKey("\(name).command", "a list of texts").help("runs in the container, and passes with exit code 0"),
            JobKey("\(name).port", "1 to 65535", default: "`port`").help("the port to check"),
            JobKey("\(name).interval", "duration, `100ms` to `1h`", default: "`2s`").help("the time between checks"),
            JobKey("\(name).timeout", "duration, `100ms` to `1h`", default: "`2s`").help("the timeout of one check"),
            JobKey("\(name).failures", "1 to 100", default: "3").help("consecutive failures that fail the check"),
            JobKey("\(name).startPeriod", "duration, at most `1d`", default: "`5m`")
                .help("how long after a start failures are ignored, until the check first passes"),
        ]
    }

    private static let routes: [JobKey] = [
        JobKey("route", "the keys below, or a list of at most 16 such routes", default: "none")
            .help("how clients outside the cluster reach the service, through the ingress nodes")
            .setting(\.routes, ValueFormat(read: { $0.routes($1, $2) }, write: { .list($0.map(\.document)) })),
        JobKey("route[].host", "a host name: `shop.example.org`").help("routes HTTP requests for this host"),
        JobKey("route[].path", "a path: `/api`", default: "`/`")
            .help("only requests for this path and those below it"),
        JobKey("route[].tls", "`acme`, `cluster`, or the key below", default: "no HTTPS")
            .help("serves HTTPS, with a certificate from an ACME server such as Let's Encrypt, or the cluster's CA"),
        JobKey("route[].tls.secret", "the name of a secret").help("holds the certificate chain and its key in PEM"),
        JobKey("route[].tcp", "1 to 65535").help(
            "routes TCP connections to this port of the ingress nodes, instead of `host`"
        ),
        JobKey("route[].proxyProtocol", "`true` or `false`", default: "`false`")
            .help("with `tcp`, sends the client's address in the PROXY protocol"),
        JobKey("route[].port", "1 to 65535", default: "`port`")
            .help("the port of the instances that this route leads to"),
        JobKey("route[].allow", "at most 64 IP addresses or networks: `10.0.0.0/8`", default: "all clients")
            .help("only clients with these addresses may use the route"),
        JobKey("route[].login", "the keys below", default: "none")
            .help("only you and these people may use the route, after signing in to the cluster; needs `tls`"),
        JobKey("route[].login.users", "at most 64 names")
            .help("the users who are admitted"),
        JobKey("route[].login.accounts", "at most 64 names")
            .help("the accounts whose members are admitted"),
        JobKey("route[].redirect", "`true` or `false`", default: "`true` with `tls`")
            .help("redirects plain HTTP to HTTPS, as `login` always does"),
        JobKey("route[].sticky", "`true` or `false`", default: "`false`")
            .help("sticky sessions: a cookie keeps each client on one instance"),
        JobKey("route[].http2", "`true` or `false`", default: "`false`")
            .help("the proxy speaks HTTP/2 without TLS to the instances, as gRPC requires"),
        JobKey("route[].stripPrefix", "`true` or `false`", default: "`false`")
            .help("removes `path` from each request, and sends it as `X-Forwarded-Prefix`"),
        JobKey("route[].timeout", "duration, `1s` to `1d`", default: "`5m`; `1d` with `tcp`")
            .help("how long an instance, or a TCP connection, may be silent"),
    ]

    private static let updates: [JobKey] = [
        JobKey("update.surge", "0 to 1000", default: "1")
            .help("how many instances may run beyond the desired number during an update")
            .setting(\.update.surge, .integer(Parser.instanceCountRange)),
        JobKey("update.unavailable", "0 to 1000", default: "0")
            .help("how many instances may be missing from the desired number during an update")
            .setting(\.update.unavailable, .integer(Parser.instanceCountRange)),
        JobKey("update.canaries", "0 to 1000", default: "0")
            .help("instances of the new version that serve beside the old ones until it is promoted")
            .setting(\.update.canaries, .integer(Parser.instanceCountRange)),
        JobKey("update.promoteAfter", "duration, at most `1d`", default: "only by `godwit service promote`")
            .help("promotes the canaries once they have been ready this long")
            .optionalSetting(\.update.promoteAfter, .duration(.zero ... .seconds(86400))),
        JobKey("update.readyFor", "duration, at most `1h`", default: "`1s`")
            .help("how long a new instance must be ready before the update continues")
            .setting(\.update.readyFor, .duration(.zero ... .seconds(3600))),
        JobKey("update.progressTimeout", "duration, `1s` to `1d`", default: "`5m`")
            .help("how long an update may make no progress before it fails")
            .setting(\.update.progressTimeout, .duration(.seconds(1) ... .seconds(86400))),
        JobKey("update.drainTimeout", "duration, at most `1d`", default: "`30s`")
            .help("how long an instance may take to finish its requests before it is signalled")
            .setting(\.update.drainTimeout, .duration(.zero ... .seconds(86400))),
        JobKey("update.rollback", "`true` or `false`", default: "`true`")
            .help("whether a failed update is rolled back; otherwise it is paused")
            .setting(\.update.rollsBack, .flag),
        JobKey("update.onSecretChange", "`true` or `false`", default: "`false`")
            .help("whether a change of one of the service's secrets starts an update")
            .setting(\.update.followsSecrets, .flag),
        JobKey.check("checkService") { $0.checkService($1) },
    ]

    /// Binds the key to a field of `ServiceSettings`; using the key in a job is an error.
    private func setting<Value: Equatable & Sendable>(
        _ field: any WritableKeyPath<ServiceSettings, Value> & Sendable,
        _ format: ValueFormat<Value>
    ) -> JobKey {
        custom { [name, path] parser, mapping in
            guard let node = mapping[name], parser.requireService(node, path),
                let value = format.read(&parser, node, path)
            else { return }
            parser.job.service?[keyPath: field] = value
        } write: { job in
            guard let value = job.service?[keyPath: field], value != ServiceSettings()[keyPath: field] else {
                return nil
            }
            return format.write(value)
        }
    }

    private func optionalSetting<Value: Equatable & Sendable>(
        _ field: any WritableKeyPath<ServiceSettings, Value?> & Sendable,
        _ format: ValueFormat<Value>
    ) -> JobKey {
        setting(
            field,
            ValueFormat<Value?>(read: { .some(format.read(&$0, $1, $2)) }, write: { $0.flatMap(format.write) })
        )
    }
}
