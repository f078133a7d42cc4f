import ControlMessages
import CourseMessages
import HTTPServer
import Joining
import Methods
import NIOHTTP1
import SwiftProtobuf
import TLS
import Transport
import WebMessages

extension Endpoint {
    /// All endpoints.
    ///
    /// The first one that matches a request handles it.
    static let all: [Endpoint] = [
        general, sessions, logins, functions, datasets, images, jobs, jobFiles, checkpointsAndOutput, transfers,
        commands, ssh, terminal,
        services, routes,
        nodes, sites, shares, courses, machines, workspaces,
        trust, access, volumes, trash,
    ].flatMap(\.self)

    private static var general: [Endpoint] {
        [
            Endpoint(.GET, "/openapi.json", "Describe the API", calls: [], output: .json([])) { (_: WireEmpty, call) in
                let document = OpenAPI.document(of: all, server: call.server.settings.basePath + "api/v1")
                return Response(.ok, document.text + "\n", type: "application/json")
            },
            Endpoint(.GET, "/status", .status, "Show the cluster's health"),
            Endpoint(.GET, "/overview", .overview, "Show counts, usage and the next deadlines"),
            Endpoint(
                .GET,
                "/events",
                "Follow changes",
                calls: [Method.changes.descriptor],
                output: .events(WireChangesReply.self),
                handler: streamChanges
            ),
            Endpoint(.GET, "/cluster/members", .clusterMembers, "List members"),
            Endpoint(.GET, "/cluster/voters", .clusterVoters, "List voters"),
            Endpoint(.GET, "/cluster/events", .clusterEvents, "Read or follow the cluster's events"),
            Endpoint(.GET, "/usage", .usage, "Report usage"),
            Endpoint(.GET, "/audit", .auditSearch, "Search the audit log"),
            Endpoint(.PUT, "/audit/retention", .recordRetention, "Set how long records are kept"),
        ]
    }

    /// Streams cluster changes and a job's log in one response, because browsers allow only six connections per host.
    private static func streamChanges(_ request: WireEventsRequest, _ call: APICall) throws -> Response {
        let agent = try call.agent
        let logs = WireJobLogsRequest.with {
            $0.job.nameOrID = request.logs
            $0.tailLines = request.tailLines
            $0.follow = true
        }
        @Sendable func followLog(_ events: EventStream) async throws {
            guard !request.logs.isEmpty else { return }
            var end = "{}"
            do { try await agent.forEach(.jobLogs, logs) { try await events.send($0, as: "log") } } catch {
                end = APIError(error).json
            }
            if !Task.isCancelled { try await events.send(json: end, as: "logEnd") }
        }
        return .events { events in
            try await withThrowingTaskGroup { group in
                group.addTask { try await followLog(events) }
                defer { group.cancelAll() }
                try await agent.forEach(.changes, .init()) { try await events.send($0, as: "change") }
            }
            throw RPCFailure(.unavailable, "the agent has ended the stream; connect again")
        }
    }

    private static var nodes: [Endpoint] {
        [
            Endpoint(.GET, "/nodes", .nodeList, "List nodes"),
            Endpoint(.GET, "/nodes/{node}", .nodeShow, "Show a node"),
            Endpoint(.DELETE, "/nodes/{node}", .nodeRemove, "Remove a node"),
            Endpoint(.GET, "/nodes/{node}/logs", .nodeLogs, "Read or follow an agent's log"),
            Endpoint(.PATCH, "/nodes/{node}/labels", .nodeLabel, "Change a node's labels"),
            Endpoint(.POST, "/nodes/{node}/cordon", .nodeCordon, "Cordon a node"),
            Endpoint(.POST, "/nodes/{node}/drain", .nodeDrain, "Drain a node"),
            Endpoint(.POST, "/nodes/{node}/undrain", .nodeUndrain, "Undrain a node"),
            Endpoint(.POST, "/nodes/{node}/leave", .nodeLeave, "Let a node leave"),
        ]
    }

    private static var sites: [Endpoint] {
        [
            Endpoint(.GET, "/sites", .siteList, "List sites"),
            Endpoint(.GET, "/sites/{site}", .siteShow, "Show a site"),
            Endpoint(.PATCH, "/sites/{site}", .siteSet, "Change a site"),
            Endpoint(.GET, "/site-links", .siteLinks, "List links between gateways"),
            Endpoint(.GET, "/site-routes", .siteRoutes, "List routes between sites"),
            Endpoint(.GET, "/site-trace", .siteTrace, "Trace the route between two nodes"),
            Endpoint(.GET, "/packet-trace", .packetTrace, "Trace a packet between two nodes"),
            Endpoint(.GET, "/network", .networkShow, "Show the cluster network"),
            Endpoint(.PATCH, "/network", .networkSet, "Change the cluster network"),
            Endpoint(.GET, "/network/rules", .siteRuleList, "List firewall rules"),
            Endpoint(.POST, "/network/rules", .siteRuleAdd, "Add a firewall rule", status: .created),
            Endpoint(.DELETE, "/network/rules/{number}", .siteRuleRemove, "Remove a firewall rule", fields: []),
            Endpoint(.GET, "/network/vpn-clients", .guestList, "List VPN clients"),
            Endpoint(.POST, "/network/vpn-clients", .guestAdd, "Add a VPN client", status: .created),
            Endpoint(.DELETE, "/network/vpn-clients/{name}", .guestRemove, "Remove a VPN client", fields: []),
        ]
    }

    private static var shares: [Endpoint] {
        [
            Endpoint(.GET, "/shares", .sharesShow, "List accounts, queues, reservations and licences"),
            Endpoint(.PATCH, "/shares", .accountSet, "Set the half-life of usage", fields: ["halfLifeSeconds"]),
            Endpoint(.GET, "/accounts/{name=account}", .sharesShow, "Show an account"),
            Endpoint(
                .PUT,
                "/accounts/{name}",
                .accountSet,
                "Create or change an account",
                fields: ["account", "removeMembers", "removeTeachers"]
            ),
            Endpoint(.DELETE, "/accounts/{name}", .accountSet, "Remove an account", fields: []) { $0.remove = true },
            Endpoint(.PUT, "/queues/{name}", .queueSet, "Create or change a queue"),
            Endpoint(.DELETE, "/queues/{name}", .queueSet, "Remove a queue", fields: []) { $0.remove = true },
            Endpoint(.PUT, "/licences/{name}", .licenceSet, "Set the total of a licence", fields: ["total"]),
            Endpoint(.DELETE, "/licences/{name}", .licenceSet, "Remove a licence", fields: []) { $0.remove = true },
            Endpoint(.PUT, "/reservations/{name}", .queueReserve, "Reserve nodes"),
            Endpoint(.DELETE, "/reservations/{name}", .queueReserve, "End a reservation", fields: []) {
                $0.remove = true
            },
        ]
    }

    private static var courses: [Endpoint] {
        [
            Endpoint(.GET, "/courses", .courseList, "List courses"),
            Endpoint(.POST, "/courses", .courseSet, "Store the exercises and lessons of a course", fields: ["text"]),
            Endpoint(.DELETE, "/courses/{course=remove}", .courseSet, "Remove exercises and lessons", fields: []),
            Endpoint(.GET, "/courses/{course}/progress", .courseProgress, "Report the progress of students"),
            Endpoint(.GET, "/courses/{course}/seats", .courseSeats, "List present and past seats"),
            Endpoint(.POST, "/courses/{course}/stop", .courseStop, "Stop work in a course"),
        ]
    }

    private static var machines: [Endpoint] {
        let actions = [
            ("machines", "start", "Start a machine"), ("machines", "stop", "Stop a machine"),
            ("machine-classes", "start", "Start machines of a class"),
            ("machine-classes", "stop", "Stop the machines of a class"),
            ("machine-classes", "pause", "Pause a machine class"),
            ("machine-classes", "resume", "Resume a machine class"),
        ]
        return [
            Endpoint(.GET, "/machines", .scaleShow, "List machines and their classes"),
            Endpoint(.PUT, "/machine-classes/{name}", .scaleSet, "Create or change a machine class"),
            Endpoint(.DELETE, "/machine-classes/{name}", .scaleSet, "Remove a machine class", fields: []) {
                $0.remove = true
            },
        ]
            + actions.map { resource, verb, summary in
                Endpoint(.POST, "/\(resource)/{name}/\(verb)", .scaleAct, summary, fields: ["count"]) { $0.verb = verb }
            }
    }

    private static var trust: [Endpoint] {
        [
            Endpoint(.GET, "/invitations", .invitationList, "List invitations"),
            Endpoint(
                .POST,
                "/invitations",
                "Invite nodes or a user",
                calls: [Method.invite.descriptor],
                body: .json,
                fields: ["user", "site", "role", "useLimit", "lifetimeSeconds", "isExistingUser"],
                status: .created,
                output: .json([WireInviteReply.self]),
                handler: invite
            ),
            Endpoint(.DELETE, "/invitations/{id}", .invitationRevoke, "Revoke an invitation"),
            Endpoint(.GET, "/revocations", .revocationList, "List revoked certificates"),
            Endpoint(.POST, "/revocations", .certificateRevoke, "Revoke a certificate", status: .created),
            Endpoint(.GET, "/authorities", .authorityList, "List certificate authorities"),
            Endpoint(.POST, "/authorities", .authorityAdd, "Trust a certificate authority", status: .created),
            Endpoint(.DELETE, "/authorities/{fingerprint}", .authorityRemove, "Remove a certificate authority"),
            Endpoint(.GET, "/keyring", .keyringList, "List gossip keys"),
            Endpoint(.POST, "/keyring/rotate", .keyringRotate, "Rotate the gossip key"),
        ]
    }

    private static func invite(_ input: WireInviteRequest, _ call: APICall) async throws -> Response {
        var request = input
        let key = try TokenKey.random()
        request.keyHash = key.hash
        request.useLimit = max(input.useLimit, 1)
        if input.role.isEmpty, input.user.isEmpty { request.role = "worker" }
        // The leader fills in the role of an existing user.
        if request.role.isEmpty, !input.isExistingUser { request.role = "submit" }
        if input.lifetimeSeconds == 0 { request.lifetimeSeconds = input.user.isEmpty ? 3600 : 86400 }
        var reply = try await call.agent.call(.invite, request)
        reply.token = try InvitationToken.text(of: reply, key: key)
        return try .json(reply)
    }

    private static var access: [Endpoint] {
        [
            Endpoint(.GET, "/access", .accessShow, "Show the security settings"),
            Endpoint(
                .POST,
                "/access/settings/{name=gates}/enforce",
                .accessGates,
                "Enforce a security setting",
                fields: []
            ) {
                $0.open = false
            },
            Endpoint(.POST, "/access/settings/{name=gates}/relax", .accessGates, "Relax a security setting", fields: [])
            {
                $0.open = true
            },
            Endpoint(.POST, "/access/paths", .accessPath, "Allow a path", fields: ["path"]),
            Endpoint(.DELETE, "/access/paths", .accessPath, "Withdraw a path", fields: ["path", "user"]) {
                $0.remove = true
            },
            Endpoint(
                .PUT,
                "/access/unix-users/{user}",
                .accessAccount,
                "Set a Unix user",
                fields: ["account", "allowRoot"]
            ),
            Endpoint(.DELETE, "/access/unix-users/{user}", .accessAccount, "Remove a Unix user", fields: []) {
                $0.remove = true
            },
            Endpoint(.POST, "/access/addresses", .accessAddress, "Allow forwarding to an address", fields: ["address"]),
            Endpoint(
                .DELETE,
                "/access/addresses",
                .accessAddress,
                "Withdraw an address",
                fields: ["network", "port", "node"]
            ) {
                $0.remove = true
            },
            Endpoint(.POST, "/access/claims", .accessClaim, "Allow host names or ports for routes", fields: ["claim"]),
            Endpoint(
                .DELETE,
                "/access/claims",
                .accessClaim,
                "Withdraw host names or ports",
                fields: ["hosts", "firstPort", "lastPort", "user"]
            ) {
                $0.remove = true
            },
            Endpoint(.POST, "/access/images", .accessImage, "Add a rule for images", fields: ["rule"]),
            Endpoint(.DELETE, "/access/images", .accessImage, "Remove a rule for images", fields: ["scope"]) {
                $0.remove = true
            },
            Endpoint(.POST, "/access/owners", .accessOwner, "Allow a user to bring nodes", fields: ["rule"]),
            Endpoint(.DELETE, "/access/owners", .accessOwner, "Remove a rule for owners", fields: ["user"]) {
                $0.remove = true
            },
            Endpoint(.PUT, "/access/rate", .accessRate, "Limit the requests of each user"),
            Endpoint(.PUT, "/access/voters", .accessVoters, "Set which nodes may vote"),
            Endpoint(.PATCH, "/access/scripts", .accessScripts, "Set where scripts run"),
        ]
    }
}
