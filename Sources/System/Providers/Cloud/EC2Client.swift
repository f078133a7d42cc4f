internal import HTTPClient

/// A client for EC2's Query API.
struct EC2Client: Sendable {
    /// Why a call has failed.
    struct Failure: Error {
        /// EC2's error code; empty if it sent none.
        var code = ""
        var error: ProviderError
    }

    let configuration: EC2Provider.Configuration
    let http: any HTTPClient

    /// Calls an action, and retries if it is throttled or the instance is not visible yet.
    ///
    /// Retrying is safe, because the call had no effect in either case.
    func call(
        _ action: String,
        _ parameters: [String: String],
        hiding secrets: [String] = []
    ) async throws(Failure) -> XMLElement {
        let failure: Failure
        do throws(ProviderError) {
            guard XMLElement.canParse else {
                throw ProviderError(.refused, "libexpat.so.1 cannot be loaded; install libexpat1 and restart the agent")
            }
            var attempt = 0
            while true {
                let key = try AWSKey(from: configuration.credentials, profile: configuration.profile)
                let response = try await http.call(request(action, parameters, key))
                let root = XMLElement.parse(response.body)
                if response.isSuccess, let root, root.name == "\(action)Response" { return root }
                let code = root?.descendant("Code")?.text ?? ""
                let isTransient = Self.transientCodes.contains(code) || response.status == 429
                guard isTransient, try await configuration.timeouts.waitForRetry(after: attempt) else {
                    let message = root?.descendant("Message")?.text ?? ""
                    let detail = code.isEmpty ? "status \(response.status), not an EC2 response" : "\(code): \(message)"
                    let (kind, remedy) = Self.classify(code, status: response.status)
                    let redactedDetail = printable(
                        detail,
                        hiding: secrets + [key.id, key.secret, key.sessionToken ?? ""]
                    )
                    failure = Failure(
                        code: code,
                        error: ProviderError(kind, "EC2 \(action): \(redactedDetail); \(remedy)")
                    )
                    break
                }
                attempt += 1
            }
        } catch {
            throw Failure(error: error)
        }
        throw failure
    }

    private func request(_ action: String, _ parameters: [String: String], _ key: AWSKey) -> HTTPRequest {
        // Send the parameters in the body, because libcurl 7.88 signs query strings incorrectly.
        let fields =
            [("Action", action), ("Version", "2016-11-15")]
            + parameters.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }
        var request = HTTPRequest(
            "POST",
            configuration.endpoint + "/",
            headers: ["Content-Type": "application/x-www-form-urlencoded"],
            body: fields.map { "\($0.0)=\(percentEncoded($0.1))" }.joined(separator: "&")
        )
        request.headers["X-Amz-Security-Token"] = key.sessionToken
        request.signature = HTTPRequest.Signature(scope: "\(configuration.region):ec2", key: key.id, secret: key.secret)
        request.caFile = configuration.caFile
        return request
    }

    static let notFound = "InvalidInstanceID.NotFound"
    private static let transientCodes = [
        "RequestLimitExceeded", "RequestResourceCountExceeded", "Throttling", "ThrottlingException", notFound,
    ]

    private static func classify(_ code: String, status: Int) -> (ProviderError.Kind, remedy: String) {
        switch code {
        case notFound, "IncorrectInstanceState", "IncorrectState", "IncorrectSpotRequestState", "ConcurrentTagAccess":
            (.uncertain, "the request will be retried")
        case "DependencyViolation": (.uncertain, "remove what else uses it, such as a machine that was added by hand")
        case "AddressLimitExceeded", "VpcLimitExceeded", "InternetGatewayLimitExceeded":
            (.refused, "ask AWS for a higher quota, or remove what the region no longer needs")
        case _ where transientCodes.contains(code) || status == 429:
            (.uncertain, "the request will be retried; if this persists, ask AWS for a higher rate of requests")
        // Capacity errors have status 500, but are definite refusals.
        case _ where code.hasPrefix("Insufficient") && code.hasSuffix("Capacity"), "UnfulfillableCapacity":
            (.refused, "wait, or add a class of another type or in another subnet")
        case "InsufficientFreeAddressesInSubnet": (.refused, "name a subnet with free addresses")
        case "SpotMaxPriceTooLow": (.refused, "raise the option spotPrice, or leave it out")
        case _ where code.hasSuffix("LimitExceeded"), "MaxSpotInstanceCountExceeded":
            (.refused, "ask AWS for a higher quota, or allow the class fewer machines")
        case "AuthFailure", "SignatureDoesNotMatch", "InvalidClientTokenId", "ExpiredToken", "RequestExpired":
            (.refused, "check the credentials, the region and this machine's clock")
        case "UnauthorizedOperation", "AccessDenied": (.refused, "allow the action in the policy of the credentials")
        case "UnsupportedOperation": (.refused, "check the options of the class; spot machines cannot be suspended")
        case "OperationNotPermitted": (.refused, "switch off the instance's protection against stop and termination")
        case "" where status < 500: (.uncertain, "check the setting endpoint")
        case _ where (400..<500).contains(status): (.refused, "check the options of the class, and the region")
        default: (.uncertain, "the request will be retried")
        }
    }
}
