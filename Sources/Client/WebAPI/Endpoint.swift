import ControlMessages
import HTTPServer
import MessageJSON
import Methods
import NIOCore
import NIOHTTP1
import SwiftProtobuf

/// An HTTP method and a path under `/api/v1`.
///
/// Routing and the OpenAPI document are derived from the endpoints.
struct Endpoint: Sendable {
    /// The kind of request body.
    enum Body {
        case none
        /// The input message as JSON.
        ///
        /// With any other kind of body, the message's fields come from the query.
        case json
        case bytes
        /// A job file, alone or in a form with its attachments.
        case jobFile
        /// One file, or a form with several.
        case files
        /// The input message as one line of JSON, and then the contents of files.
        case listAndFiles
    }

    /// The kind of response to a successful request.
    enum Output: Sendable {
        /// One object with the fields of all these messages.
        case json([any Message.Type])
        case events(any Message.Type)
        case file(mediaType: String)
        /// JSON with status 202 while the operation is in progress; once it has ended, JSON or a file.
        case pending([any Message.Type])
        case redirect
        case webSocket
    }

    let verb: HTTPMethod
    let summary: String
    /// The RPC methods that the endpoint calls.
    ///
    /// The first determines the required role.
    let methods: [MethodDescriptor]
    let body: Body
    let output: Output
    let status: HTTPResponseStatus
    /// Whether it needs no credential.
    var isPublic = false
    /// Whether a token may also come as the password of basic authentication.
    var acceptsBasicAuth = false
    var takesIdempotencyKey: Bool
    let handler: @Sendable (Endpoint, APICall) async throws -> Response

    private let segments: [Substring]
    private let input: any Message.Type
    private let fields: [String]?

    /// Declares an endpoint whose path, query and JSON body fill one message.
    ///
    /// In the path, `{job}` fills the field `job`, and `{job=jobs}` fills the field `jobs`. If `fields` is given, only
    /// those fields are accepted as query parameters or documented for the body.
    init<Input: Message>(
        _ verb: HTTPMethod,
        _ path: String,
        _ summary: String,
        calls methods: [MethodDescriptor],
        body: Body = .none,
        fields: [String]? = nil,
        status: HTTPResponseStatus = .ok,
        output: Output,
        handler: @escaping @Sendable (Input, APICall) async throws -> Response
    ) {
        self.verb = verb
        self.summary = summary
        self.methods = methods
        self.body = body
        self.fields = fields
        self.status = status
        self.output = output
        segments = path.split(separator: "/")
        input = Input.self
        var isCached = verb != .GET && [.none, .json].contains(body) && !methods.isEmpty
        if case .json = output {} else { isCached = false }
        takesIdempotencyKey = isCached
        self.handler = { [isCached] endpoint, call in
            let input: Input = try await endpoint.read(call)
            @Sendable func respond() async throws -> Response {
                var response = try await handler(input, call)
                if response.status == .ok { response.status = status }
                return response
            }
            guard isCached, let key = try call.idempotencyKey else { return try await respond() }
            let request = "\(verb.rawValue) \(path) \(try input.json)"
            return try await call.server.idempotency.response(to: request, key: key, of: call.credential, respond)
        }
    }

    /// The path in OpenAPI's notation.
    var path: String {
        segments.map { "/" + ($0.hasPrefix("{") ? "{\(Self.placeholder($0).name)}" : String($0)) }.joined()
    }

    /// The values of the placeholders, or nil if the path does not match.
    func match(_ parts: [String]) -> [String]? {
        var parts = parts
        // A trailing `{path}` placeholder matches all remaining segments, so its slashes need no percent-encoding.
        if segments.last == "{path}", parts.count > segments.count {
            parts = parts.prefix(segments.count - 1) + [parts.dropFirst(segments.count - 1).joined(separator: "%2F")]
        }
        guard parts.count == segments.count, zip(segments, parts).allSatisfy({ $0.hasPrefix("{") || $0 == $1 }) else {
            return nil
        }
        return zip(segments, parts).filter { $0.0.hasPrefix("{") }.map(\.1)
    }

    private static func placeholder(_ segment: Substring) -> (name: String, field: String) {
        let parts = segment.dropFirst().dropLast().split(separator: "=").map(String.init)
        return (parts[0], parts[parts.count - 1])
    }

    var pathParameters: [Parameter] {
        let all = Parameter.all(of: input)
        return segments.filter { $0.hasPrefix("{") }.map(Self.placeholder).map { name, field in
            guard var parameter = all.first(where: { $0.name == field }) else {
                preconditionFailure("\(input.protoMessageName) has no field \(field)")
            }
            parameter.name = name
            return parameter
        }
    }

    var queryParameters: [Parameter] {
        guard body != .json else { return [] }
        let taken = pathParameters.map(\.keys)
        return Parameter.all(of: input).filter { !taken.contains($0.keys) && fields?.contains($0.name) != false }
    }

    var bodyFields: [Field] {
        let taken = pathParameters.filter { $0.keys.count == 1 || $0.keys[0] == "job" }.map { $0.keys[0] }
        return Field.all(of: input).filter { !taken.contains($0.name) && fields?.contains($0.name) != false }
    }

    private func read<Input: Message>(_ call: APICall) async throws -> Input {
        var message = Input()
        if body == .json, case let bytes = try await call.wholeBody(), !bytes.isEmpty {
            // Windows programs write a byte order mark.
            let json = bytes.starts(with: "\u{FEFF}".utf8) ? Array(bytes.dropFirst(3)) : bytes
            do { message = try Input(jsonUTF8Bytes: json) } catch {
                let names = bodyFields.map(\.name).joined(separator: ", ")
                let expected = names.isEmpty ? "empty" : "a JSON object with some of the fields \(names)"
                throw APIError(.badRequest, "the body must be \(expected): \(error)")
            }
        }
        for (parameter, value) in zip(pathParameters, call.pathValues) {
            try parameter.assign(decoded(value), in: &message)
        }
        let parameters = queryParameters
        // Refuse unknown parameters, because ignoring a mistyped filter would select everything.
        for (name, value) in call.query where name != Sessions.keyParameter && !isPublic {
            guard let parameter = parameters.first(where: { $0.name == name }) else {
                let known = parameters.isEmpty ? "none" : parameters.map(\.name).joined(separator: ", ")
                throw APIError(.badRequest, "unknown query parameter '\(name.prefix(64))'; this request takes \(known)")
            }
            try parameter.assign(value, in: &message)
        }
        return message
    }
}

extension Endpoint {
    /// Declares an endpoint that calls one method, and returns its reply as JSON or its replies as events.
    ///
    /// `prepare` sets the fields that the verb and the path imply.
    init<Input, Reply>(
        _ verb: HTTPMethod,
        _ path: String,
        _ method: Method<Input, Reply>,
        _ summary: String,
        fields: [String]? = nil,
        status: HTTPResponseStatus = .ok,
        prepare: @escaping @Sendable (inout Input) throws -> Void = { _ in }
    ) {
        let isStream = method.descriptor.streaming == .serverStream
        self.init(
            verb,
            path,
            summary,
            calls: [method.descriptor],
            body: verb == .GET || verb == .DELETE ? .none : .json,
            fields: fields,
            status: status,
            output: isStream ? .events(Reply.self) : .json([Reply.self])
        ) { (input: Input, call) in
            var request = input
            try prepare(&request)
            let agent = try call.agent
            guard isStream else { return try .json(await agent.call(method, request)) }
            return .events { [request] events in try await agent.forEach(method, request) { try await events.send($0) }
            }
        }
    }

    /// Returns a copy of the endpoint that needs no authentication.
    func withoutCredential() -> Self {
        var endpoint = self
        endpoint.isPublic = true
        endpoint.takesIdempotencyKey = false
        return endpoint
    }

    /// Returns a copy of the endpoint for callers that cannot set a header, but take a password in their URL.
    func acceptingBasicAuth() -> Self {
        var endpoint = self
        endpoint.acceptsBasicAuth = true
        return endpoint
    }

    /// Returns a copy of the endpoint that declares an `Idempotency-Key` header, which its handler sends to the
    /// cluster.
    func passingIdempotencyKey() -> Self {
        var endpoint = self
        endpoint.takesIdempotencyKey = true
        return endpoint
    }
}
