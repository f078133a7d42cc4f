import LinuxSystem
import Providers
import Testing

/// The scripts of `agents/providers`, with stand-ins for the tools that they call.
final class ExampleTests: Sendable {
    let bench: Workbench
    let launch = LaunchParameters(className: "small", options: ["image": "debian"], identity: "SECRET KEY")

    init() throws { bench = try Workbench() }
    deinit { bench.remove() }

    private func provider(_ example: String) async throws -> ExecProvider {
        let source = FileSystem.parent(of: #filePath) + "/../../agents/providers/" + example
        // A copy, since the checkout may be anybody's.
        let path = try bench.install(example, FileSystem.readText(source))
        let environment = ["PATH=\(bench.folder):/usr/bin:/bin"]
        return ExecProvider(start: path, stop: path, list: path, folder: bench.folder, environment: environment)
    }

    private func running(_ provider: ExecProvider) async throws -> [String] {
        let found = try await provider.list(of: "test")
        #expect(found.map(\.identity.name).sorted() == ["a", "b"] && found.allSatisfy(\.identity.token.isEmpty))
        return found.filter { $0.condition == .running }.map(\.identity.name)
    }

    @Test func libvirtConforms() async throws {
        try FileSystem.createFolder(bench.folder + "/domains")
        try FileSystem.createFolder(bench.folder + "/pool/debian")
        try bench.script("cloud-localds", #"cp "$2" "$1""#)
        try bench.script(
            "virsh",
            #"""
            echo "$*" >>calls
            put() { echo "$2" >"new-$1"; mv "new-$1" "domains/$1"; }
            case $1 in
                list)
                    printf ' Id Name State Title\n---\n 1 other running\n'
                    for file in domains/*; do [[ ! -e $file ]] || echo " - ${file#*/} $(<"$file")"; done ;;
                define)
                    [[ $(<"$2") =~ \<name\>(.*)\</name\>.*\<title\>(.*)\</title\> && ! -e domains/${BASH_REMATCH[1]} ]]
                    put "${BASH_REMATCH[1]}" "shut off ${BASH_REMATCH[2]}" ;;
                start) [[ $(<"domains/$2") =~ ^shut\ off(.*) ]]; put "$2" "running${BASH_REMATCH[1]}" ;;
                shutdown | destroy) [[ $(<"domains/$2") =~ ^running(.*) ]]; put "$2" "shut off${BASH_REMATCH[1]}" ;;
                undefine) rm "domains/$2" ;;
                vol-info) [[ $4 && -e pool/$4 ]] ;;
                vol-create-as) mkdir "pool/$3" ;;
                vol-upload) grep -q SECRET "$5" ;;
                vol-delete) rmdir "pool/$4" ;;
                *) exit 1 ;;
            esac
            """#
        )
        let provider = try await provider("libvirt")
        try await testContract(provider, launch)
        #expect(
            try await failure { try await provider.start(machineIdentity("a"), LaunchParameters(className: "b")) }.kind
                == .refused
        )
        #expect(try FileSystem.list(bench.folder + "/pool") == ["debian"])
        #expect(!bench.lines("calls").contains { $0.contains("SECRET") })
    }

    @Test func ipmiSwitchesPower() async throws {
        try FileSystem.writeAtomically("# rack 1\na bmc-a admin\n\nb bmc-b admin", to: bench.folder + "/machines")
        try FileSystem.writeAtomically("SECRET", to: bench.folder + "/password")
        try bench.script(
            "ipmitool",
            """
            [[ $* != *SECRET* && $6 == admin && $(<"$8") == SECRET ]]
            case ${11} in
                status) if [[ -e $4 ]]; then echo Chassis Power is on; else echo Chassis Power is off; fi ;;
                on) mkdir "$4" ;;
                soft) rmdir "$4" ;;
            esac
            """
        )
        let provider = try await provider("ipmi")
        for _ in 0..<2 { try await provider.start(machineIdentity("b"), launch) }
        #expect(try await running(provider) == ["b"])
        for name in ["b", "b", "c"] { try await provider.suspend(machineIdentity(name)) }
        #expect(try await running(provider) == [])
        #expect(try await failure { try await provider.start(machineIdentity("c"), launch) }.kind == .refused)
    }

    @Test func wakeOnLANWakesAndShutsDown() async throws {
        try FileSystem.writeAtomically("a 02:0a host-a\nb 02:0b host-b\n", to: bench.folder + "/machines")
        try bench.script("wakeonlan", "echo $1 >>packets")
        try bench.script(
            "ssh",
            """
            while [[ $1 != -- ]]; do shift; done
            [[ -e $2 ]] || { echo "ssh: connect to host $2 port 22: No route to host" >&2; exit 255; }
            [[ $* != *poweroff ]] || rmdir "$2"
            """
        )
        let provider = try await provider("wake-on-lan")
        try await provider.start(machineIdentity("b"), launch)
        #expect(bench.lines("packets") == ["02:0b"])
        #expect(try await running(provider) == ["b"])
        #expect(
            try await failure { try await provider.suspend(machineIdentity("b")) }.kind == .uncertain,
            "it still boots"
        )
        try FileSystem.createFolder(bench.folder + "/host-b")
        for name in ["b", "b", "c"] { try await provider.destroy(machineIdentity(name)) }
        #expect(try await running(provider) == [])
        #expect(try await failure { try await provider.start(machineIdentity("c"), launch) }.kind == .refused)
    }
}
