import JobFile
import JobModel
import Testing

/// The keys of a function, and the job that a call gets.
struct FunctionFileTests {
    static let plain: Sketch = ["function": "classify", "image": "/i"]
    static let whole: Sketch = [
        "function": "classify", "image": "/i", "atOnce": 3, "batch": ["files": 4, "wait": "1m"], "results": "flat",
        "callers": ["lab", "*"], "title": "Plants", "description": "Names a plant.", "input": "optional",
        "samples": ["./oak.png"], "output": "/out",
        "trigger": [
            "folder": "/in", "suffix": [".png", ".jpg"], "existing": "skip", "interval": "1m", "settle": "1s",
            "marker": "DONE",
        ],
        "parameters": [
            ["name": "LEAST", "type": "number", "description": "Certainty", "default": 0.5, "min": 0, "max": 1],
            ["name": "MODEL", "type": "choice", "choices": ["small", "large"], "default": "small"],
        ],
    ]

    private func parse(_ document: Sketch) throws(DocumentProblems) -> JobSpecification {
        try JobSpecificationParser.parse(document.node, folder: "/home", now: .epoch)
    }

    @Test func mistakesAreRefusedAtTheirKey() {
        let folder = Self.plain.with("trigger", ["folder": "/in"])
        let cases: [(Sketch, String)] = [
            (["name": "a", "image": "/i", "atOnce": 2], "atOnce"), (Self.plain.with("array", 3), "array"),
            (Self.plain.with("trigger", ["folder": "/in", "s3": "s3://b"]), "trigger"),
            (Self.plain.with("trigger", ["s3": "s3://b/in"]), "trigger.login"),
            (Self.plain.with("trigger", ["dicom": "http://ada:word@pacs"]), "trigger.dicom"),
            (Self.plain.with("trigger", ["folder": "/in", "suffix": "*.png"]), "trigger.suffix"),
            (Self.plain.with("output", "/out"), "output"), (Self.plain.with("service", "model"), "image"),
            (folder.with("parameters", [["name": "N"]]), "parameters"), (folder.with("input", "none"), "trigger"),
            (
                Self.plain.with("parameters", [["name": "N", "type": "integer", "default": 0.5]]),
                "parameters[0].default"
            ),
            (Self.plain.with("env", ["N": 1]).with("parameters", [["name": "N"]]), "parameters[0].name"),
        ]
        for (document, path) in cases {
            let error = #expect(throws: DocumentProblems.self) { try parse(document) }
            #expect(error?.problems.map(\.path) == [path])
        }
    }

    @Test func aFunctionForAWSHasNothingThatNeedsANode() throws {
        let remote = Self.plain.with("runOn", ["lambda", "batch"])
        let triggered = remote.with("trigger", ["folder": "/in"])
        let cases: [(Sketch, String)] = [
            (Self.plain.with("runOn", ["batch", "lambda"]), "runOn"),
            (Self.plain.with("lambdaTimeLimit", "1m"), "lambdaTimeLimit"),
            (remote.with("mounts", [["source": "/a", "target": "/a"]]), "runOn"),
            (remote.with("datasets", [["name": "scans", "to": "/data"]]), "runOn"),
            (remote.with("resources", ["gpus": 1]), "runOn"), (remote.with("resources", ["memory": "11GiB"]), "runOn"),
            (triggered.with("output", ["to": "/out", "paths": ["/work/a"]]), "runOn"),
        ]
        for (document, path) in cases {
            let error = #expect(throws: DocumentProblems.self) { try parse(document) }
            #expect(error?.problems.map(\.path) == [path])
        }
        #expect(try parse(Self.plain.with("runOn", "cluster")) == parse(Self.plain))
    }

    @Test func aDirectCallHasNeitherTheTriggerNorTheOutputAndItsFileNamesArePrivate() throws {
        let function = try parse(Self.whole)
        #expect(function.retries.limit == 2 && function.localFiles.contains { $0.path == "/home/oak.png" })
        let inputs = [FunctionCall.Input(name: "Ada Lovelace.png", size: .zero)]
        let direct = function.call(
            FunctionCall(inputs: inputs, caller: UserID(rawValue: "bo")),
            parameters: ["LEAST": "1"]
        )
        #expect(direct.files.trigger == nil && direct.files.output == nil && direct.files.samples.isEmpty)
        #expect(direct.environment.map(\.value) == ["1", "small"] && direct.sensitiveFields == ["Ada Lovelace.png"])
        #expect(function.call(repeating: direct) == direct)
        #expect(function.call(FunctionCall(inputs: inputs)).files.output == function.files.output)
    }

    @Test(arguments: ["nan", "0x1p-1", "1.5", "", "-1", "0.5; true"]) func aNumberIsChecked(value: String) throws {
        let parameter = try #require(try parse(Self.whole).function?.parameters.first)
        #expect(parameter.expectation(unmetBy: value) == "a number from 0 up to 1")
    }

    @Test func aNameStaysBelowItsFolder() {
        #expect(["a", "a b/$(c).png", "..a", "..."].allSatisfy(FunctionCall.Input.isValidName))
        #expect(!["", ".", "..", "/a", "a/", "a//b", "a/../b", "a\0"].contains(where: FunctionCall.Input.isValidName))
    }
}
