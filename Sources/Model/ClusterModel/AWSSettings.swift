/// Where a call of a function runs; a call tries the places in this order.
package enum CallPlace: String, Sendable, Codable, CaseIterable {
    case cluster, lambda, batch

    /// The longest run of a program in Lambda, which leaves a minute of Lambda's 15 for its files.
    package static let lambdaTimeLimit = Duration.seconds(840)
    /// The longest run of a program in Batch; with the wait for a machine, it stays below the life of a presigned URL.
    package static let batchTimeLimit = Duration.seconds(5 * 86400)
    /// The most memory of a function in Lambda.
    package static let lambdaMemoryLimit = ByteCount.mebibytes(10240)

    /// The name in messages.
    package var title: String {
        switch self {
        case .cluster: "the cluster"
        case .lambda: "AWS Lambda"
        case .batch: "AWS Batch"
        }
    }
}

/// The terms on which a node sends calls to AWS; the leader learns them from the node's label.
package struct AWSOffer: Sendable, Equatable {
    /// The key of that label.
    package static let labelKey = "godwit-aws"

    package var places: [CallPlace] = []
    /// What all calls in AWS may cost in a calendar month, in US dollars.
    package var monthBudget = 0.0
    /// The most calls that the node has in AWS at once.
    package var atOnce = 16
    /// The price of a GiB of memory for an hour in Lambda.
    package var lambdaPrice = 0.06
    /// The price of a vCPU with 4 GiB of memory for an hour in Batch.
    package var batchPrice = 0.05
    /// The price of a GPU for an hour in Batch.
    package var gpuPrice = 1.0
    /// The accounts whose calls may go to AWS; empty means all.
    package var accounts: [String] = []

    package init() {}

    /// Reads the value of a ``label``; nil if it is malformed.
    package init?(labelValue: String) {
        let fields = labelValue.split(separator: " ", omittingEmptySubsequences: false)
        guard fields.count >= 7, let atOnce = Int(fields[1]) else { return nil }
        let amounts = fields[2...5].compactMap { Double($0) }.filter { (0...1e9).contains($0) }
        guard amounts.count == 4 else { return nil }
        places = fields[0].split(separator: ",").compactMap { CallPlace(rawValue: String($0)) }
        self.atOnce = atOnce
        monthBudget = amounts[0]
        lambdaPrice = amounts[1]
        batchPrice = amounts[2]
        gpuPrice = amounts[3]
        accounts = fields[6].split(separator: ",").map(String.init)
    }

    /// Whether the calls of an account may use the offer.
    package func serves(_ account: some Identifier) -> Bool { accounts.isEmpty || accounts.contains(account.rawValue) }

    /// The offer as a label of its node.
    package var label: Label {
        let amounts: [String] = [monthBudget, lambdaPrice, batchPrice, gpuPrice].map(\.description)
        let first: [String] = [places.map(\.rawValue).joined(separator: ","), "\(atOnce)"]
        let fields: [String] = first + amounts + [accounts.joined(separator: ",")]
        return Label(key: Self.labelKey, value: fields.joined(separator: " "))
    }
}

/// The resources of an AWS account with which a node runs calls there.
package struct AWSSettings: Sendable, Equatable {
    /// The configured terms; ``offer`` adds the places.
    package var terms = AWSOffer()
    /// The path of a credentials file of the AWS CLI.
    package var credentials: String?
    /// A region, such as `eu-west-1`.
    package var region: String?
    /// The S3 bucket through which inputs, logs and results pass.
    package var bucket: String?
    /// The URI of the ECR repository for the functions' images.
    package var repository: String?
    /// The ARN of the role of Lambda functions; nil means that Lambda is not used.
    package var lambdaRole: String?
    /// The name or ARN of a job queue; nil means that Batch is not used.
    package var batchQueue: String?
    /// A URL that replaces the endpoints of all services.
    package var endpoint: String?
    /// The path of a Python that has botocore; nil means that of `install-sdk`.
    package var python: String?

    package init() {}

    /// What the node offers; nil without a budget.
    package var offer: AWSOffer? {
        guard terms.monthBudget > 0 else { return nil }
        var offer = terms
        if lambdaRole != nil { offer.places.append(.lambda) }
        if batchQueue != nil { offer.places.append(.batch) }
        return offer
    }
}
