import JobModel
import Testing

@testable import Containers

struct ScriptLineEndingsTests {
    private func isRefused(_ command: String, script: String) -> Bool {
        let file = ContainerFile(.bytes(Array(script.utf8), mode: 0o644), at: "/work/run.sh")
        let lineEndings = ScriptLineEndings(files: nil, supplied: [file], directory: "/work")
        return (try? lineEndings.check(command.split(separator: " ").map(String.init), program: nil)) == nil
    }

    @Test(arguments: [
        ("bash run.sh", true), ("/bin/sh -eux ./run.sh a", true), ("bash -euo pipefail --login /work/run.sh", true),
        ("env A=1 bash run.sh", true), ("bash -c run.sh", false), ("bash -ec ./run.sh", true),
        ("bash other.sh run.sh", false),
        ("python run.sh", false), ("bash", false),
    ])
    func `The script of a shell is found`(command: String, isFound: Bool) {
        #expect(isRefused(command, script: "#!/bin/bash\r\n# Fits the model.\r\necho a >result\r\n") == isFound)
    }

    @Test(arguments: [
        "", "echo a\n", "#!/bin/bash\r\necho a\n", "# An installer.\n\nexit\n\u{1}archive\r\n", "echo a #\r\n",
        "#!/bin/bash\nprintf 'HTTP/1.0 200 OK\r\n\r\n'\n",
    ])
    func `A script that the shell reads correctly runs`(script: String) {
        #expect(!isRefused("bash run.sh", script: script))
    }
}
