import ClusterModel
import ControlMessages
import MessageJSON
import Methods
import NIOHTTP1
import SwiftProtobuf
import TLS
import WebMessages

/// The OpenAPI 3.1 document of the endpoints.
struct OpenAPI {
    private var schemas: [String: JSON] = [:]

    /// `server` is the path below which the API is served.
    static func document(of endpoints: [Endpoint], server: String) -> JSON {
        var writer = OpenAPI()
        var paths = [String: [String: JSON]]()
        for endpoint in endpoints {
            paths[endpoint.path, default: [:]][endpoint.verb.rawValue.lowercased()] = writer.operation(endpoint)
        }
        let problem: JSON = [
            "description": "An error. `code` is one of the manual's reason codes.",
            "content": ["application/problem+json": ["schema": writer.reference(to: WireProblemDetails.self)]],
        ]
        let description =
            "Replies are the messages of Godwit's control plane in the proto3 JSON mapping: lists are always present, "
            + "other fields with their default value are left out, and 64-bit numbers are strings. The files in proto/ "
            + "describe each field."
        return [
            "openapi": "3.1.0",
            "info": ["title": "Godwit", "version": .string(productVersion), "description": .string(description)],
            "servers": [["url": .string(server)]],
            "security": [["token": []]],
            "paths": .object(paths.mapValues(JSON.object)),
            "components": [
                "schemas": .object(writer.schemas),
                "responses": ["Problem": problem],
                "securitySchemes": ["token": ["type": "http", "scheme": "bearer"]],
            ],
        ]
    }

    private mutating func operation(_ endpoint: Endpoint) -> JSON {
        let words = endpoint.summary.split { !$0.isLetter && $0 != "'" }.map { $0.filter(\.isLetter) }
        var parameters = endpoint.pathParameters.map { parameter($0, isInPath: true) }
        parameters += endpoint.queryParameters.map { parameter($0, isInPath: false) }
        if endpoint.takesIdempotencyKey {
            let schema: JSON = ["type": "string", "maxLength": .literal("\(IdempotencyCache.keyLimit)")]
            parameters.append(["name": "Idempotency-Key", "in": "header", "schema": schema])
        }
        var members: [String: JSON] = [
            "operationId": .string(words.joined(separator: "_").lowercased()),
            "summary": .string(endpoint.summary),
            "tags": [.string(String(endpoint.path.dropFirst().prefix { $0 != "/" }))],
            "parameters": .array(parameters),
        ]
        var responses: [String: JSON] = ["default": ["$ref": "#/components/responses/Problem"]]
        responses["\(endpoint.status.code)"] = response(endpoint.output)
        if case .pending(let types) = endpoint.output { responses["202"] = response(.json(types)) }
        members["responses"] = .object(responses)
        members["requestBody"] = body(of: endpoint)
        if endpoint.isPublic { members["security"] = [] }
        if case .user(let role) = endpoint.methods.first?.permission {
            members["description"] = "Requires the role `\(role.rawValue)`."
        }
        return .object(members)
    }

    private mutating func parameter(_ parameter: Parameter, isInPath: Bool) -> JSON {
        guard isInPath else {
            return ["name": .string(parameter.name), "in": "query", "schema": schema(parameter.field)]
        }
        let schema: JSON =
            if case .text = parameter.field.kind { ["type": "string", "minLength": .literal("1")] } else {
                schema(parameter.field.kind)
            }
        return ["name": .string(parameter.name), "in": "path", "required": .yes, "schema": schema]
    }

    private mutating func body(of endpoint: Endpoint) -> JSON? {
        let file: JSON = ["type": "string", "format": "binary"]
        let raw: JSON = ["schema": file]
        let files: JSON = ["type": "array", "items": file]
        switch endpoint.body {
        case .none: return nil
        case .json: return ["content": ["application/json": ["schema": object(of: endpoint.bodyFields)]]]
        case .bytes: return ["content": ["application/octet-stream": raw]]
        case .listAndFiles:
            return [
                "description":
                    "`x-first-line` as one line of JSON, a newline, and the files in `contents` back to back.",
                "content": [
                    "application/octet-stream": [
                        "schema": file, "x-first-line": reference(to: WireDatasetVersionRequest.self),
                    ]
                ],
            ]
        case .jobFile, .files:
            let parts: JSON = endpoint.body == .files ? ["file": files] : ["file": file, "attachment": files]
            let form: JSON = ["schema": ["type": "object", "properties": parts]]
            return ["content": ["application/octet-stream": raw, "multipart/form-data": form]]
        }
    }

    private mutating func response(_ output: Endpoint.Output) -> JSON {
        switch output {
        case .json(let types):
            return ["description": "Success.", "content": ["application/json": content(types)]]
        case .pending(let types):
            return ["description": "It has ended.", "content": ["application/json": content(types), "*/*": [:]]]
        case .events(let type):
            return [
                "description": "Server-sent events. The last one is `end` or `problem`.",
                "content": ["text/event-stream": ["schema": ["type": "string"], "x-data": reference(to: type)]],
            ]
        case .file(let mediaType): return ["description": "A download.", "content": .object([mediaType: [:]])]
        case .webSocket:
            return [
                "description": "A WebSocket. Binary frames carry the bytes, and text frames are messages for the user."
            ]
        case .redirect: return ["description": "A redirect for the browser."]
        }
    }

    private mutating func content(_ types: [any Message.Type]) -> JSON {
        let parts = types.map { reference(to: $0) }
        return ["schema": parts.count == 1 ? parts[0] : parts.isEmpty ? ["type": "object"] : ["allOf": .array(parts)]]
    }

    private mutating func reference(to type: any Message.Type) -> JSON {
        let name = type.protoMessageName.split(separator: ".").dropFirst(2).joined()
        if schemas[name] == nil {
            // Register a placeholder first, so that a recursive message type does not recurse forever.
            schemas[name] = [:]
            schemas[name] = object(of: Field.all(of: type))
        }
        return ["$ref": "#/components/schemas/\(name)"]
    }

    private mutating func object(of fields: [Field]) -> JSON {
        ["type": "object", "properties": .object(Dictionary(fields.map { ($0.name, schema($0)) }) { $1 })]
    }

    private mutating func schema(_ field: Field) -> JSON {
        switch field.shape {
        case .single: schema(field.kind)
        case .list: ["type": "array", "items": schema(field.kind)]
        case .map: ["type": "object", "additionalProperties": schema(field.kind)]
        }
    }

    private mutating func schema(_ kind: Field.Kind) -> JSON {
        switch kind {
        case .text, .enumeration: ["type": "string"]
        case .bytes: ["type": "string", "contentEncoding": "base64"]
        case .flag: ["type": "boolean"]
        case .number: ["type": "number", "format": "double"]
        case .int32: ["type": "integer", "format": "int32"]
        case .uint32: ["type": "integer", "minimum": .literal("0"), "maximum": .literal("\(UInt32.max)")]
        case .int64: ["type": "string", "pattern": "^-?[0-9]{1,19}$"]
        case .uint64: ["type": "string", "pattern": "^[0-9]{1,20}$"]
        case .message(let type): reference(to: type)
        }
    }
}
