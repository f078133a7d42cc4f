import Reports
import JobClient
import ArgumentParser
import JobModel
import ControlMessages
import Methods
import NIO
import SwiftProtobuf
import Synchronization
import Transport

/// `godwit forward`.
struct ForwardCommand: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "forward",
        abstract: "Forward a local TCP port to a port of a job, until interrupted.",
        discussion: """
            Reaches your own jobs at any site, on ports that they listen on. When a job migrates, open connections are \
            closed and new ones go to the new node. An IPv4 address instead of a job requires the admin role, or \
            'godwit access addresses add'. A loopback port accepts only your Unix user and root; on another address, \
            anyone who can connect uses your access. JSON: the local address, as a string.
            """
    )

    @Argument(
        help: ArgumentHelp(
            "The local address. A port alone listens on 127.0.0.1; port 0 picks a free one.",
            valueName: "local:port"
        ),
        transform: { try NamedPort($0.contains(":") ? $0 : "127.0.0.1:" + $0) }
    )
    var local: NamedPort

    @Argument(
        help: ArgumentHelp("A job's name, number or id, or an IPv4 address, and the port.", valueName: "job:port"),
        transform: { try NamedPort($0) }
    )
    var target: NamedPort

    @Option(
        help: ArgumentHelp("The node that connects to the address. Default: the agent's own node.", valueName: "name")
    )
    var node: String?

    @Flag(help: "Let every Unix user of this machine connect to a loopback port.")
    var anyUser = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    /// The most connections that a node forwards for one user; further ones wait.
    private static let connectionLimit = 64

    private var isForJob: Bool { IPv4Address(target.name) == nil }

    func validate() throws {
        if target.port == 0 { throw ValidationError("nothing listens on port 0") }
        if node != nil, isForJob {
            throw ValidationError("--node is for an IPv4 address; a job is found wherever it runs")
        }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        var request = WirePortOpenRequest.with {
            $0.port = UInt32(target.port)
            $0.node = node ?? ""
        }
        if isForJob { request.job = target.name } else { request.address = target.name }
        let pass = try await options.withConnection(in: context) { try await $0.call(.portOpen, request) }
        // Reuse the resolved job ID and node in later requests. By then the job's name may belong to another job, or
        // the agent that answers may be in another network.
        request.job = pass.jobID
        request.node = pass.node
        let agents = ConnectionRequest(agents: options.agents, identity: options.identity, timeout: options.timeout)
        let forwarder = Forwarder(request, pass) { try await context.connect(agents) }
        let listener = try await listen(on: forwarder.loop)
        try await listener.executeThenClose { sockets in
            var boundAddress = local
            boundAddress.port = UInt16(listener.channel.localAddress?.port ?? 0)
            try context.output.send(
                options.outputOptions.output == .json
                    ? "\"\(boundAddress)\"\n"
                    : oneLine("Forwarding \(boundAddress) to \(target) through node \(pass.node). Ctrl-C ends it.")
                        + "\n"
            )
            if listener.channel.localAddress?.isLoopback != true {
                context.diagnostics.write(
                    "godwit: warning: every machine that reaches \(boundAddress) uses your access\n"
                )
            }
            try await withThrowingTaskGroup(of: Void.self) { group in
                var count = 0
                for try await socket in sockets {
                    guard let socket else {
                        context.diagnostics.write(
                            "godwit: refused a connection of another Unix user, or one that was closed already; "
                                + "--any-user allows those\n"
                        )
                        continue
                    }
                    if count < Self.connectionLimit { count += 1 } else { try await group.next() }
                    group.addTask(name: "forward") {
                        guard let failure = await forwarder.forward(socket) else { return }
                        context.diagnostics.write("godwit: \(oneLine(failure.message))\n")
                    }
                }
            }
        }
        return .success
    }

    /// Opens the local listening socket, which yields nil for each connection that it refuses.
    private func listen(on loop: any EventLoop) async throws -> NIOAsyncChannel<TunnelledSocket?, Never> {
        do {
            return try await ServerBootstrap(group: loop).serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
                .bind(host: local.name, port: Int(local.port)) {
                    [anyUser] channel -> EventLoopFuture<TunnelledSocket?> in
                    let acceptsAnyUser = anyUser || channel.parent?.localAddress?.isLoopback == false
                    guard
                        acceptsAnyUser
                            || LoopbackClient(from: channel.remoteAddress, to: channel.localAddress).isSameUserOrRoot
                    else {
                        // Defer the close, because the listener has not registered the channel yet.
                        channel.eventLoop.execute { channel.close(promise: nil) }
                        return channel.eventLoop.makeSucceededFuture(nil)
                    }
                    return TunnelledSocket.wrap(channel).map { $0 }
                }
        } catch {
            throw CommandFailure(
                .failure,
                "cannot listen on \(local): \(error); use a local address and a free port, or port 0"
            )
        }
    }
}

/// `NAME:PORT`, with an IPv6 address in brackets.
struct NamedPort: Sendable, CustomStringConvertible {
    let name: String
    var port: UInt16

    init(_ text: String) throws {
        let colon = text.lastIndex(of: ":") ?? text.startIndex
        name = text[..<colon].filter { !"[]".contains($0) }
        guard !name.isEmpty, let port = UInt16(text[colon...].dropFirst()) else {
            throw ArgumentProblem(description: "write a name or an address, a colon, and a port up to 65535")
        }
        self.port = port
    }

    var description: String { name.contains(":") ? "[\(name)]:\(port)" : "\(name):\(port)" }
}

/// Forwards local connections, using the temporary credential (pass) that `portOpen` returns.
///
/// Each local connection gets its own connection to an agent, so forwarding continues after an agent restarts or a pass
/// expires.
private final class Forwarder: Sendable {
    private typealias Call = RPCExchange<WirePortConnectRequest, WirePortConnectReply>

    let loop = MultiThreadedEventLoopGroup(numberOfThreads: 1).next()
    private let request: WirePortOpenRequest
    private let connect: @Sendable () async throws -> any AgentConnection
    private let state: Mutex<(pass: WirePortOpenReply, number: UInt32)>

    init(
        _ request: WirePortOpenRequest,
        _ pass: WirePortOpenReply,
        connect: @escaping @Sendable () async throws -> any AgentConnection
    ) {
        self.request = request
        self.connect = connect
        state = Mutex((pass, 0))
    }

    /// Forwards one connection and returns its failure, if any.
    ///
    /// A close by the local program is not a failure.
    func forward(_ socket: TunnelledSocket) async -> CommandFailure? {
        let establishedCall = loop.makePromise(of: Call?.self)
        do {
            try await socket.relay { bytes in
                guard let call = try await establishedCall.futureResult.get() else { return }
                guard let bytes else { return call.finish() }
                // Ignore a send error: the reply stream reports the failure after delivering the data that preceded it.
                _ = try? await call.send(.with { $0.data = bytes })
            } receive: {
                defer { establishedCall.succeed(nil) }
                let agent = try await self.connect()
                do { try await self.receive(from: agent, into: socket, establishedCall) } catch {
                    await agent.close()
                    throw error
                }
                await agent.close()
            }
            return nil
        } catch {
            return (error as? RPCFailure).map { CommandFailure($0.wire) } ?? error as? CommandFailure
        }
    }

    private func receive(
        from agent: any AgentConnection,
        into socket: TunnelledSocket,
        _ establishedCall: EventLoopPromise<Call?>
    ) async throws {
        var call = try agent.exchange(.portConnect, nextConnection())
        var replies = call.replies.makeAsyncIterator()
        do { _ = try await replies.next() } catch let failure as RPCFailure
            where [.notFound, .unavailable].contains(failure.code)
        {
            // The pass has expired, or the job has migrated. Retrying is safe because no data was sent yet.
            let pass = try await agent.call(.portOpen, request)
            state.withLock { $0 = (pass, 0) }
            call = try agent.exchange(.portConnect, nextConnection())
            replies = call.replies.makeAsyncIterator()
            _ = try await replies.next()
        }
        establishedCall.succeed(call)
        while let reply = try await replies.next() {
            if reply.isLast { await socket.finish() } else { try await socket.write(reply.data) }
        }
    }

    private func nextConnection() -> WirePortConnectRequest {
        let (pass, number) = state.withLock { state in
            defer { state.number &+= 1 }
            return state
        }
        return .with {
            $0.node = pass.node
            $0.pass = pass.pass
            $0.number = number
        }
    }
}
