import ControlMessages
import Methods
import NIOHTTP1

/// The routes of the GA4GH Task Execution Service (TES) API.
///
/// The first one that matches a request handles it.
enum TESOperation: CaseIterable {
    case serviceInfo, legacyServiceInfo, list, create, show, cancel

    /// The HTTP method, the path under `/ga4gh/tes/v1`, and the RPC method that determines the required role.
    var declaration: (verb: HTTPMethod, path: String, method: MethodDescriptor?) {
        switch self {
        case .serviceInfo: (.GET, "/service-info", nil)
        case .legacyServiceInfo: (.GET, "/tasks/service-info", nil)
        case .list: (.GET, "/tasks", Method.jobSearch.descriptor)
        case .create: (.POST, "/tasks", Method.jobSubmit.descriptor)
        case .show: (.GET, "/tasks/{id}", Method.jobShow.descriptor)
        case .cancel: (.POST, "/tasks/{id}:cancel", Method.jobCancel.descriptor)
        }
    }

    func matches(_ verb: HTTPMethod, _ parts: [String]) -> Bool {
        let segments = declaration.path.split(separator: "/")
        guard verb == declaration.verb, parts.count == segments.count else { return false }
        return zip(segments, parts).allSatisfy { segment, part in
            segment.hasPrefix("{id}") ? part.hasSuffix(String(segment.dropFirst("{id}".count))) : segment == part
        }
    }
}
