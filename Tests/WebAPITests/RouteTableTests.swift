import Foundation
import Methods
import NIOHTTP1
import TLS
import Testing

@testable import WebAPI

/// The manual's table of who may use which route is made from the declarations; `GODWIT_RECORD=1` writes it.
struct RouteTableTests {
    @Test func `The manual says what the routes declare`() throws {
        let page = URL(filePath: #filePath).appending(path: "../../../agents/docs/reference/routes.md").standardized
        let head = "| route | callers |\n|---|---|\n"
        let parts = try String(contentsOf: page, encoding: .utf8).components(separatedBy: head)
        try #require(parts.count == 2)
        let api = Endpoint.all.sorted { $0.path < $1.path }.map {
            "| `\($0.verb.rawValue) /api/v1\($0.path)` | \($0.isPublic ? "anyone" : Self.roles($0.methods.first)) |\n"
        }
        let tes = TESOperation.allCases.map(\.declaration).map {
            "| `\($0.verb.rawValue) /ga4gh/tes/v1\($0.path)` | \(Self.roles($0.method)) |\n"
        }
        let rows = (api + tes).joined()
        guard ProcessInfo.processInfo.environment["GODWIT_RECORD"] == nil else {
            return try (parts[0] + head + rows).write(to: page, atomically: true, encoding: .utf8)
        }
        #expect(parts[1] == rows)
    }

    /// A route that calls no method is open to every user.
    private static func roles(_ method: MethodDescriptor?) -> String {
        var roles = AccessRole.roles
        if let permission = method?.permission, permission != .anyRole {
            guard case .user(let least) = permission else { return "nobody" }
            roles = roles.filter { $0.satisfies(least) }
        }
        return roles.map { "`\($0)`" }.joined(separator: ", ")
    }
}
