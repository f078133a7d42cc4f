import ClusterModel
import ControlAPI
import ControlMessages
import FoundationEssentials
import Glibc
import LinuxSystem
import Methods
import SwiftProtobuf
import Transport

/// A file and an image go from behind NAT to behind a proxy, over a third site.
struct FilesAcrossSites: SitesScenario {
    static let name = "FilesAcrossSites"
    /// The cluster network needs UDP, which west lacks.
    static let setup = ClusterSetup(enablesNetwork: false)
    static let isLong = true
    static let promise =
        "an upload goes on after its client was gone and the leader was killed; it and an image that one worker has "
        + "come whole to another site, between two that nobody can dial"
    static let nodes = ["north1", "south1", "south3", "west2", "west3"]
    // North's gateway alone votes, so it is the leader before and after.
    static let settings = ["cluster.voterAfter=1h", "cluster.partitionTimeout=120s"]

    private static let pieceBytes = 256 << 10
    private static let half = 8 * pieceBytes

    /// Makes `root`, its archive and `big`; prints the digest of that.
    private static let prepares = """
        mkdir -p root/bin && cp /bin/sha256sum root/bin/
        cp --parents $(ldd /bin/sha256sum | grep -o '/[^ ]*') root/
        tar -cf root.tar -C root .
        head -c \(2 * half) /dev/urandom >big
        sha256sum big
        """

    func tell(_ sites: ThreeSites) async throws {
        let (cluster, folder, south) = (sites.cluster, sites.run.folder, sites["south3"])
        let command = ProgramCommand("/bin/sh", ["-ec", Self.prepares], workingDirectory: folder)
        let made = try await ProcessRunner.run(command, timeout: .seconds(40))
        try expect(made.isSuccess, "the files were not made: \(made.errorMessage)")
        let digest = String(made.outputText.prefix(64))
        let begun = try Array(FileSystem.read(folder + "/big", limit: 4 * Self.half).prefix(Self.half))
        try await sites.start()

        try await sites.run.eventually("half of the file at the leader", every: .milliseconds(200)) {
            let held = try await breakOff(digest, after: begun, at: south)
            guard held == Self.half else { throw NotYet("it has \(held) bytes") }
        }
        try await sites["north1"].end(SIGKILL)
        try await sites["north1"].start(within: .seconds(40))
        try await sites.expectWhole()
        let kept = try await sites.run.eventually("an answer about the upload", every: .milliseconds(200)) {
            try await breakOff(digest, after: [], at: south)
        }
        try expect(kept == Self.half, "the leader has kept \(kept) bytes of \(Self.half)")
        sites.chapter("the leader has kept half of an upload that broke off")

        func submit(_ name: String, _ keys: String, in cluster: AgentCluster) async throws -> String {
            let text = "name: \(name)\nconstraints: {node: west3}\n\(keys)\n"
            try FileSystem.replace("\(folder)/\(name).yaml", with: text)
            try await cluster.done("job submit \(folder)/\(name).yaml --wait", asking: south)
            return try await cluster.done("job logs \(name)", asking: south)
        }
        let file = "image: {rootfs: root}\nfiles: {from: big, to: /big}\ncommand: [/bin/sha256sum, /big]"
        let found = try await submit("file", file, in: cluster)
        try expect(found.contains(digest), "the job has found \(found), not \(digest)")

        // A path that only that agent has, and only an administrator may use.
        let path = "/proc/self/task/\(await south.pid ?? 0)/root\(folder)/root.tar"
        let image = "image: {rootfsArchive: \(path)}\ncommand: [/bin/sha256sum, --version]"
        let said = try await submit("image", image, in: cluster.admin)
        try expect(said.contains("sha256sum"), "the program of the image has said: \(said)")
        try await sites.admin.expectAnswer("job explain --all image", at: "west3", has: "image from node south3")
        sites.chapter("the file and south's image have come to the west")
    }

    /// Sends what the leader lacks of `bytes`, and closes the connection; returns how many it had before.
    private func breakOff(_ digest: String, after bytes: [UInt8], at agent: AgentProcess) async throws -> Int {
        try await agent.ask { client in
            let call = client.exchange(
                .fileUpload,
                .with { ($0.sha256, $0.sizeBytes) = (digest, UInt64(2 * Self.half)) }
            )
            for try await reply in call.replies {
                let held = Int(reply.offsetBytes)
                for start in stride(from: held, to: bytes.count, by: Self.pieceBytes) {
                    try await call.send(.with { $0.data = Data(bytes[start...].prefix(Self.pieceBytes)) })
                }
                return held
            }
            throw NotYet("the leader has not answered")
        }
    }
}
