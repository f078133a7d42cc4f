import ClusterModel

extension ConfigurationField {
    static let aws: [ConfigurationField] = awsResources + awsTerms

    private static let awsResources: [ConfigurationField] = [
        awsPath("credentials", \.aws.credentials, "/etc/godwit/aws", "A credentials file with the profile `default`."),
        awsName("region", \.aws.region, "eu-west-1", "The region of all resources below."),
        awsName("bucket", \.aws.bucket, "lab-calls", "The S3 bucket through which inputs, logs and results pass."),
        awsName(
            "repository",
            \.aws.repository,
            "123456789012.dkr.ecr.eu-west-1.amazonaws.com/godwit",
            "The ECR repository for the functions' images."
        ),
        awsName(
            "lambdaRole",
            \.aws.lambdaRole,
            "arn:aws:iam::123456789012:role/godwit-calls",
            "The role of the Lambda functions. Users' programs can act as it, so give it no permissions."
        ),
        awsName("batchQueue", \.aws.batchQueue, "godwit", "A job queue of AWS Batch with EC2 machines."),
        .optional(
            .aws,
            "endpoint",
            \.aws.endpoint,
            unit: "a URL",
            example: "http://127.0.0.1:4566",
            "An emulator that replaces all of AWS's endpoints."
        ) { NotifyRules.isURL($0) ? $0 : nil },
        awsPath("python", \.aws.python, "/usr/bin/python3", "A Python with botocore, not that of `install-sdk`."),
    ]

    private static let awsTerms: [ConfigurationField] = [
        .number(
            .aws,
            "monthBudget",
            \.aws.terms.monthBudget,
            0...1_000_000,
            "US dollars",
            "What the cluster's calls may cost in a month; 0 sends none. The lowest of all nodes applies."
        ),
        .texts(
            .aws,
            "accounts",
            \.aws.terms.accounts,
            like: "botany",
            "The accounts whose functions may spend it; if empty, all."
        ) { isDNSLabel($0) ? $0 : nil },
        .integer(.aws, "atOnce", \.aws.terms.atOnce, 1...1000, "number", "The most calls that this node has in AWS."),
        awsPrice("lambdaPrice", \.aws.terms.lambdaPrice, "The price of a GiB of memory in Lambda."),
        awsPrice("batchPrice", \.aws.terms.batchPrice, "The price of a vCPU with 4 GiB of memory in Batch."),
        awsPrice("gpuPrice", \.aws.terms.gpuPrice, "The price of a GPU in Batch."),
    ]

    private static func awsName(
        _ key: String,
        _ property: any Path<String?>,
        _ example: String,
        _ helpText: String
    ) -> Self {
        .optional(.aws, key, property, unit: "a name in AWS", example: example, helpText) { text in
            !text.isEmpty && text.utf8.allSatisfy { (33..<127).contains($0) } ? text : nil
        }
    }

    private static func awsPath(
        _ key: String,
        _ property: any Path<String?>,
        _ example: String,
        _ helpText: String
    ) -> Self {
        .optional(.aws, key, property, unit: "an absolute path", example: example, helpText) { text in
            text.hasPrefix("/") && !text.utf8.contains(0) ? text : nil
        }
    }

    private static func awsPrice(_ key: String, _ property: any Path<Double>, _ helpText: String) -> Self {
        .number(.aws, key, property, 0.001...1000, "US dollars an hour", helpText)
    }
}

extension AWSSettings {
    var problems: [DocumentProblem] {
        guard let offer else { return [] }
        let required: [(key: String, value: String?)] = [
            ("credentials", credentials), ("region", region), ("bucket", bucket), ("repository", repository),
        ]
        var found: [(key: String, message: String)] = required.filter { $0.value == nil }.map {
            ($0.key, "`aws.monthBudget` needs this key; set it, or set the budget to 0")
        }
        if offer.places.isEmpty { found.append(("lambdaRole", "set it, `aws.batchQueue` or both")) }
        if offer.label.value.utf8.count > 1024 { found.append(("accounts", "the list is too long; name fewer")) }
        return found.map {
            DocumentProblem(position: SourcePosition(line: 1, column: 1), path: "aws.\($0.key)", message: $0.message)
        }
    }
}
