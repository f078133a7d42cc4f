import JobModel

// Converts one function of SCAR, which runs images in AWS Lambda and AWS Batch.
extension OSCARFunction {
    private static let unsupportedSCARKeys = [
        UnsupportedKeys(
            "iam cloudwatch boto_profile region service_role compute_resources ecr",
            nil,
            "an administrator sets up AWS for the whole cluster"
        ),
        UnsupportedKeys(
            "supervisor runtime handler log_level log_type invocation_type asynchronous deployment description tags "
                + "config_path timeout_threshold alpine",
            nil,
            RemarkText.bookkeeping
        ),
        UnsupportedKeys("api_gateway", nil, "programs call it through Godwit's HTTP API instead"),
        UnsupportedKeys("layers extra_payload run_script", .files, "its files are not added; put them into the image"),
        UnsupportedKeys("vpc", .network, "calls in Lambda have the internet, and no VPC"),
        UnsupportedKeys("multi_node_parallel", .nodes, "a call runs on one machine"),
    ]

    private static let places = ["lambda": ["lambda"], "batch": ["batch"], "lambda-batch": ["lambda", "batch"]]

    func readSCARFunction(_ function: Field, in root: Field) {
        guard let lambda = function["lambda"], let name = lambda["name"]?.text else {
            return draft.refuse(function.position, function.path, "a function needs `lambda`, with a `name`")
        }
        draft.name = name
        let container = lambda["container"]
        if let file = container?["image_file"], let path = file.text {
            draft.set(
                "image",
                .text(path.hasPrefix("/") || path.hasPrefix(".") ? path : "./" + path, at: file.position)
            )
            container?["image"]?.markHandled()
        } else {
            container?["image"]?.copy(to: "image")
        }
        let mode = lambda["execution_mode"]
        guard let places = Self.places[mode?.text ?? "lambda"] else {
            return draft.refuse(mode?.position ?? .wholeFile, "execution_mode", "write lambda, batch or lambda-batch")
        }
        draft.set(
            "runOn",
            .list(places.map { .text($0) }),
            because: "put `cluster` first and add a deadline, to use AWS only for what would be late"
        )
        let batch = places.contains("batch") ? function["batch"] : nil
        if batch == nil { function["batch"]?.remark(nil, "`execution_mode` does not use Batch") }
        readLimits(of: lambda, batch, in: places)
        draft.setVariable("TMP_INPUT_DIR", FunctionCall.inputFolder)
        lambda["environment"]?.remark(nil, "as in SCAR, the container does not get these variables")
        for section in [batch, container] {
            for entry in section?["environment"]?["Variables"]?.entries ?? [] {
                if let value = entry.text { draft.setVariable(entry.key, value) }
            }
        }
        readStorage(of: lambda)
        if let script = lambda["init_script"] {
            readScript(script)
        } else if !draft.has("trigger") {
            draft.set("input", .unquoted("optional"))
        }
        root.remarkOnUnreadFields(Self.unsupportedKeys + Self.unsupportedSCARKeys)
    }

    /// Reads the resources and time limits, with SCAR's defaults.
    private func readLimits(of lambda: Field, _ batch: Field?, in places: [String]) {
        let usesLambda = places.contains("lambda")
        let lambdaMemory = lambda["memory"]?.count ?? 512
        let batchMemory = places.contains("batch") ? batch?["memory"]?.count ?? 1024 : 0
        let mebibytes = max(usesLambda ? lambdaMemory : 0, batchMemory)
        draft.set("resources.memory", .memory(Double(mebibytes) * 0x1p20, at: lambda.position))
        if let field = batch?["vcpus"], let count = field.number {
            draft.set("resources.cpus", .cpus(count, at: field.position))
        }
        if let field = batch?["enable_gpu"], field.flag == true {
            if usesLambda {
                field.remark(.placement, "Lambda has no GPU, so every call goes to Batch")
                draft.set("runOn", .list([.text("batch")]))
            }
            draft.set("resources.gpus", .unquoted("1"))
        }
        let timeout = lambda["timeout"]?.count ?? 300
        if usesLambda, !draft.has("resources.gpus") {
            let limit = Int(CallPlace.lambdaTimeLimit.inSeconds)
            if timeout > limit { lambda["timeout"]?.remark(nil, "a program gets at most \(limit) s in Lambda") }
            draft.set("lambdaTimeLimit", .unquoted("\(min(timeout, limit))s"))
        }
        if places.contains("batch") {
            draft.set("timeLimit", .unquoted("12h"), because: "SCAR has no limit in Batch, but the budget needs one")
        }
    }
}
